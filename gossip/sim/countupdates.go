package sim

import (
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

var _ engine.Codec = (*CountUpdates)(nil)

// CountUpdates is an [engine.Codec] that measures messages in updates instead of bytes, as the
// paper does. An update has size 1 and everything else has size 0, so an engine with a Budget of
// 100 sends 100 updates in each direction. Messages are delivered without being encoded.
//
// The key and value of an update must total at most one byte, because the engine also compares
// their length with the budget. The zero value is ready to use.
type CountUpdates struct {
	extra int // what an update measures, less 1
}

// SetCost sets the size of an update to n for all engines that share the codec. A cost of 2 halves
// their budgets, and 0 makes them unlimited.
func (c *CountUpdates) SetCost(n int) { c.extra = n - 1 }

// Size implements [engine.Codec].
func (c *CountUpdates) Size(m *engine.Message) int {
	n := 0
	for i := range m.Batches {
		n += len(m.Batches[i].Updates)
	}
	if m.Repair != nil {
		n += len(m.Repair.Updates)
	}
	return n * (1 + c.extra)
}

// Sizer implements [engine.Codec].
func (c *CountUpdates) Sizer(m *engine.Message) engine.Sizer {
	return &updateCounter{cost: 1 + c.extra, size: c.Size(m)}
}

// UpdateSize implements [engine.Codec].
func (c *CountUpdates) UpdateSize(*model.Update) int { return 1 + c.extra }

// updateCounter is the Sizer of CountUpdates.
type updateCounter struct {
	cost, size, last int
}

// Begin implements [engine.Sizer].
func (u *updateCounter) Begin(*engine.Batch) int {
	u.last = 0
	return u.size
}

// Add implements [engine.Sizer].
func (u *updateCounter) Add(*model.Update) int {
	u.last = u.cost
	u.size += u.cost
	return u.size
}

// Undo implements [engine.Sizer].
func (u *updateCounter) Undo() { u.size -= u.last }

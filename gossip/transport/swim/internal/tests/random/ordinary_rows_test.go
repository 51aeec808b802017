//go:build long

package random

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// Rows are the keys that all sides of an absence set and delete, again and again. Their rule is
// plain last-writer-wins.

const (
	rowPrefix = "row"
	rowTTL    = 365 * day // no row expires, because an expired value wins only within Config.RemoveAfter
)

// A rowWrite is the latest change of a row.
type rowWrite struct {
	at     time.Time
	writer string
	value  string // empty for a delete

	// A server follows each change with a write of a receipt, as it does for other deletes. A
	// device needs none, because it never loses its state.
	receipt string
}

// A side holds the rows that a device, or the servers on one side of the partition, may change:
// those that existed when it went away, and those that it has created since. So no two sides create
// the same key during an absence. A delete of such a key need not win.
type side struct{ rows []string }

// learn adds the rows that a node shows.
func (s *side) learn(data *model.Map[string]) {
	for key := range data.Prefix(rowPrefix) {
		if !slices.Contains(s.rows, key) {
			s.rows = append(s.rows, key)
		}
	}
}

// changeRows makes one change on each side.
func (c *client) changeRows() {
	if s := c.pickOnSide(false); s != nil {
		c.near.learn(&s.data)
		c.changeRowOn(s, &c.near)
	}
	if s := c.pickOnSide(true); s != nil {
		c.changeRowOn(s, &c.far)
	}

	for _, dev := range c.d.devices {
		dev.refresh()
		if dev.node != nil && !dev.isStopping {
			c.changeRow(dev.name, dev.data, &dev.side)
		}
	}
}

// pickOnSide returns a synced server on one side of the partition, or nil if there is none.
func (c *client) pickOnSide(isCutOff bool) *server {
	servers := c.d.servingOn(isCutOff)
	if len(servers) == 0 {
		return nil
	}
	return pick(c.rand, servers)
}

func (c *client) changeRowOn(s *server, from *side) {
	w := c.changeRow(s.String(), &s.data, from)
	if w != nil {
		w.receipt = c.newKey("k")
		c.set(s, w.receipt)
	}
}

// changeRow sets or deletes one of a side's rows, or creates a new one. It returns nil if it has
// changed nothing.
func (c *client) changeRow(writer string, data *model.Map[string], from *side) *rowWrite {
	isNew := len(from.rows) < 10 || c.rand.IntN(4) == 0
	if isNew {
		from.rows = append(from.rows, c.newKey(rowPrefix))
	}
	key := from.rows[len(from.rows)-1]
	if !isNew {
		key = pick(c.rand, from.rows)
	}
	if last := c.d.oracle.rows[key]; last != nil && time.Since(last.at) < time.Second {
		return nil // neither change would clearly be the later one
	}

	w := &rowWrite{at: time.Now(), writer: writer}
	if isNew || c.rand.IntN(2) == 0 {
		w.value = c.newKey("v")
	}
	hasTTL := c.rand.IntN(3) == 0
	change := func(ctx context.Context) error {
		switch {
		case w.value == "":
			return data.Delete(ctx, key)
		case hasTTL:
			return data.SetTTL(ctx, key, w.value, rowTTL)
		}
		return data.Set(ctx, key, w.value)
	}
	if !c.write(writer, change) {
		return nil
	}

	c.d.oracle.rows[key] = w
	c.trace("%s changes %s to %q", writer, key, w.value)
	return w
}

// checkRows checks that a node shows the latest change of each row. If the receipt of that change
// is gone, checkEntry decides whether the change could be lost.
func (o *outcomes) checkRows(name string, data *model.Map[string]) {
	for _, key := range slices.Sorted(maps.Keys(o.rows)) {
		w := o.rows[key]
		got, _ := data.Get(key)
		_, hasReceipt := data.Get(w.receipt)
		if got == w.value || (w.receipt != "" && !hasReceipt) {
			continue
		}

		change := fmt.Sprintf("%s at %.0f", w.writer, w.at.Sub(o.d.history.begin).Seconds())
		if w.value == "" {
			o.failf(lostDelete, "%s shows %q for %s, want the later delete by %s", name, got, key, change)
		} else {
			o.failf(lostWrite, "%s shows %q for %s, want the later %q by %s", name, got, key, w.value, change)
		}
	}
}

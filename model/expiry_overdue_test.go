//go:build long || race

package model_test

import (
	"fmt"
	"math"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
	"github.com/insecure-scuttlebutt/scuttlebutt/model/driver"
	"github.com/insecure-scuttlebutt/scuttlebutt/model/internal/testhost"
)

// A lateHost has overdue updates once a test sets its time.
type lateHost struct {
	*testhost.Host
	overdue clock.Timestamp
}

func (h *lateHost) DeferExpiry() driver.ExpiryClock { return h }
func (h *lateHost) Overdue() clock.Timestamp        { return h.overdue }
func (h *lateHost) ExpireOverdue()                  { h.Expire(math.MaxInt32) }

// A snapshot restores the counters that the host expires while it is open, but not their overdue
// adds.
func TestCounterSnapshotOmitsOverdueAdds(t *testing.T) {
	t.Parallel()
	const lasting = 1100 // too many for one step
	var m model.Counter
	h := &lateHost{Host: testhost.New(&m)}
	must(t, m.Bind(h))
	for i := range 2 * lasting {
		must(t, m.AddTTL(ctx, fmt.Sprint(i), 100, time.Second))
	}
	for i := range lasting {
		must(t, m.Add(ctx, fmt.Sprint(i), 1))
	}

	h.overdue = math.MaxUint64
	h.OnRead = func() {
		h.OnRead = nil
		h.ExpireOverdue()
	}
	var count, sum int64
	for _, v := range m.All() {
		count++
		sum += v
	}
	if count != lasting || sum != lasting {
		t.Errorf("All has %d counters with a sum of %d, want %d for both", count, sum, lasting)
	}
}

package sim_test

import (
	"slices"
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/sim"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/store/record"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// What a store must keep: a node that does not find one of these things again when it restarts does
// harm, and the swarm sees it.
func TestSwarmFindsForgetfulStores(t *testing.T) {
	t.Parallel()
	eachMark := func(f func(*record.Mark)) func(*record.Changes) {
		return func(c *record.Changes) {
			for i := range c.Marks {
				f(&c.Marks[i])
			}
		}
	}
	forget := func(f func(*record.Changes)) sim.Disk { return sim.Disk{Lag: 4, Forget: f} }
	for _, tt := range []struct {
		name string
		disk sim.Disk
	}{
		{"versions", forget(eachMark(func(m *record.Mark) { m.Version = 0 }))},
		{"horizons", forget(eachMark(func(m *record.Mark) { m.Horizon = 0 }))},
		{"floors", forget(eachMark(func(m *record.Mark) { m.Floor = 0 }))},
		{"updates", forget(func(c *record.Changes) { c.Came = nil })},
		{"tombstones", forget(func(c *record.Changes) { c.Came = slices.DeleteFunc(c.Came, (*model.Update).IsTombstone) })},
		{"what went", forget(func(c *record.Changes) { c.Went = nil })},
		{"that a life is over", sim.Disk{Lag: 4, SameEpoch: true, Forget: func(c *record.Changes) {
			if c.Life != nil {
				c.Life.Epoch = 0
			}
		}}},
	} {
		t.Run(tt.name, mutant{"store forgets " + tt.name, weakness{disk: &tt.disk}.run, ""}.find)
	}
}

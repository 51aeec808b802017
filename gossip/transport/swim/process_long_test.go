//go:build long || race

// CI runs these tests only with the race detector.

package swim_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/swim"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/swim/internal/testhook"
)

// However a process ends, and wherever its successor starts, all members list the successor within a
// few rounds of gossip, and only as alive. No message for the old process looks foreign.
func TestSuccessorReplacesAtOnce(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		name                string
		leaves, sameAddress bool
		probeInterval       time.Duration
		clock               time.Duration // of the successor
		down                time.Duration
	}{
		{name: "crash"},
		{name: "crash, no detector", probeInterval: time.Hour},
		{name: "crash, same address", sameAddress: true},
		{name: "crash, suspected", down: 3 * time.Second},
		{name: "crash, clock behind", clock: -time.Hour},
		{name: "crash, same address, clock behind", sameAddress: true, clock: -time.Hour},
		{name: "crash, forgotten by memberlist, clock behind", down: time.Minute, clock: -time.Hour},
		{name: "leave", leaves: true},
		{name: "leave, same address", leaves: true, sameAddress: true},
		{name: "leave, forgotten by memberlist, clock behind", leaves: true, down: time.Minute, clock: -time.Hour},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			virtual(t, func(t *testing.T, nw network) {
				config := func(name string, join ...string) swim.Config {
					cfg := nw.defaults(name, join...)
					setProbeInterval(&cfg, tt.probeInterval)
					return cfg
				}
				old := start(t, config("x"))
				var peers []*testNode
				for i := range 8 {
					peers = append(peers, start(t, config(fmt.Sprint(i), old.Addr())))
				}
				time.Sleep(5 * time.Second)
				var histories []func() []transport.Member
				for _, p := range peers {
					histories = append(histories, watchEntry(p, "x"))
				}
				if tt.leaves {
					_ = old.Close(t.Context())
				}
				kill(old)
				time.Sleep(tt.down)
				cfg := config("x", peers[0].Addr())
				testhook.HooksOf(&cfg).ClockOffset = tt.clock
				if tt.sameAddress {
					cfg.Bind = old.Addr()
				}
				successor := start(t, cfg)
				want := entryOf(successor, "x")
				want.Self = false
				time.Sleep(1500 * time.Millisecond)
				for i, p := range peers {
					if got := entryOf(p, "x"); got != want {
						t.Errorf("node %d lists %+v, want %+v", i, got, want)
					}
				}
				time.Sleep(40 * time.Second)
				for i, history := range histories {
					all := history()
					if slices.IndexFunc(all, func(m transport.Member) bool { return m.Incarnation == want.Incarnation }) != len(all)-1 {
						t.Errorf("node %d listed %+v, want no change after %+v", i, all, want)
					}
				}
				if c := successor.Counters(); c["reject_label"]+c["reject_key"] > 0 {
					t.Errorf("the successor counts foreign traffic: %v", c)
				}
			})
		})
	}
}

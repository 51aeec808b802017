//go:build long || race

package swim_test

import (
	"context"
	"fmt"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/swim"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/swim/internal/testhook"
)

// withoutPeriodicExchanges returns a configuration in which no member picks another one at random.
func (nw network) withoutPeriodicExchanges(name string, join ...string) swim.Config {
	cfg := nw.defaults(name, join...)
	cfg.PushPullInterval = 1000 * time.Hour
	return cfg
}

// Only one member has seen a duplicate, which has ended. That member comes to list the original,
// although the original never starts an exchange with it.
func TestOriginalHearsOfEndedDuplicate(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		name   string
		leaves bool
		wait   time.Duration // from the end of the duplicate to the exchange
		direct bool          // the witness dials the original, and cannot reach the other member
	}{
		{name: "failed"},
		{name: "failed, forgotten by memberlist", wait: time.Minute},
		{name: "failed, no longer listed", wait: 11 * time.Minute},
		{name: "left", leaves: true},
		{name: "left, no longer listed", leaves: true, wait: 11 * time.Minute},
		{name: "direct", wait: time.Minute, direct: true},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			virtual(t, func(t *testing.T, nw network) {
				a := start(t, nw.withoutPeriodicExchanges("a"))
				original := start(t, nw.withoutPeriodicExchanges("x", a.Addr()))
				time.Sleep(time.Minute) // the exchanges that follow a join end

				witness := start(t, nw.withoutPeriodicExchanges("witness"))
				duplicate := start(t, nw.withoutPeriodicExchanges("x", witness.Addr()))
				await(t, witness, "x", transport.Alive)
				if tt.leaves {
					_ = duplicate.Close(t.Context())
					await(t, witness, "x", transport.Left)
				} else {
					kill(duplicate)
					await(t, witness, "x", transport.Failed)
				}
				time.Sleep(tt.wait)

				peer := a
				if tt.direct {
					peer = original
					witness.block(func(addr string) bool { return addr == a.Addr() })
				}
				if err := witness.parts.PushPull(peer.Addr()); err != nil {
					t.Fatal(err)
				}
				time.Sleep(3 * time.Second)
				if !listsAt(witness, "x", original.Addr()) {
					t.Errorf("the witness lists %+v, want the original at %s", entryOf(witness, "x"), original.Addr())
				}
			})
		})
	}
}

// However many outdated lists name a process that has ended, a member dials it at most once per
// RedialInterval. It never dials one that has left, or whose successor is running.
func TestOutdatedListsCauseFewDials(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		oldLeaves, successorCrashes bool
		want                        int64
	}{
		{successorCrashes: true, want: 2},
		{successorCrashes: true, oldLeaves: true},
		{oldLeaves: true},
		{},
	} {
		t.Run(fmt.Sprintf("%+v", tt), func(t *testing.T) {
			t.Parallel()
			virtual(t, func(t *testing.T, nw network) {
				oldAddr := nw.NewAddr().String()
				var dials atomic.Int64
				cfg := nw.withoutPeriodicExchanges("a")
				cfg.RedialInterval = 10 * time.Second
				testhook.HooksOf(&cfg).Dial = func(ctx context.Context, addr string) (net.Conn, error) {
					if addr == oldAddr {
						dials.Add(1)
					}
					return nw.Dial(ctx, addr)
				}
				a := start(t, cfg)
				cfg = nw.withoutPeriodicExchanges("x", a.Addr())
				cfg.Bind = oldAddr
				old := start(t, cfg)

				// Record a list that names the old process, to repeat it later.
				cfg = nw.withoutPeriodicExchanges("sleeper", a.Addr())
				setProbeInterval(&cfg, time.Hour)
				sleeper := start(t, cfg)
				await(t, sleeper, "x", transport.Alive)
				recorder := newRecorder(nw)
				relay := recorder.relay(a.Addr())
				if err := sleeper.parts.PushPull(relay); err != nil {
					t.Fatal(err)
				}
				_, streams := recorder.recorded()
				outdated := streams[0]
				_ = sleeper.Close(t.Context())

				if tt.oldLeaves {
					_ = old.Close(t.Context())
				}
				kill(old)
				successor := start(t, nw.withoutPeriodicExchanges("x", a.Addr()))
				time.Sleep(time.Minute)
				if tt.successorCrashes {
					kill(successor)
					await(t, a, "x", transport.Failed)
				}

				dials.Store(0)
				for range 30 { // for one and a half intervals
					sendRaw(t, nw.Dial, a.Addr(), outdated)
					time.Sleep(500 * time.Millisecond)
				}
				if got := dials.Load(); got != tt.want {
					t.Errorf("a dialed the old process %d times, want %d", got, tt.want)
				}
				if got := entryOf(a, "x"); got.Addr != successor.Addr() {
					t.Errorf("a lists %+v, want the successor at %s", got, successor.Addr())
				}
			})
		})
	}
}

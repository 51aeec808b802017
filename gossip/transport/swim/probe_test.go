package swim_test

import (
	"context"
	"net"
	"net/netip"
	"sync/atomic"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/swim"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/swim/internal/testhook"
)

// A slow node waits longer before it suspects a silent peer, but not forever.
func TestSlowNodeWaitsForAnswers(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		name         string
		lag, silence time.Duration
		accuses      bool
	}{
		{"healthy", 0, 5 * time.Second, true},
		{"slow", 2 * time.Second, 20 * time.Second, false},
		{"slow with a dead peer", 2 * time.Second, 45 * time.Second, true},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			virtual(t, func(t *testing.T, nw network) {
				cfg := nw.attach(swim.Config{Name: "a", Bind: "127.0.0.1:0", PushPullInterval: 1000 * time.Hour})
				var dials atomic.Int32
				testhook.HooksOf(&cfg).Dial = func(ctx context.Context, _ string) (net.Conn, error) {
					dials.Add(1)
					<-ctx.Done()
					return nil, ctx.Err()
				}
				a := start(t, cfg)
				cfg = nw.attach(swim.Config{Name: "b", Bind: "127.0.0.1:0", Join: []string{a.Addr()}})
				setProbeInterval(&cfg, 1000*time.Hour)
				b := start(t, cfg)
				time.Sleep(2 * time.Minute) // until the exchanges that follow a join are over
				accused := false
				run := func(d time.Duration) {
					for end := time.Now().Add(d); time.Now().Before(end); time.Sleep(100 * time.Millisecond) {
						a.parts.ObserveLag(tt.lag)
						p, _ := a.parts.Roster.Find("b")
						accused = accused || p.State != transport.Alive
					}
				}
				dials.Store(0)
				b.block(func(string) bool { return true })
				if run(tt.lag); dials.Load() > 0 {
					t.Errorf("a dialed %d times before its lag had passed, want 0", dials.Load())
				}
				run(tt.silence - tt.lag)
				b.block(nil)
				if run(time.Minute); accused != tt.accuses {
					t.Errorf("after %v of silence, accused = %t, want %t", tt.silence, accused, tt.accuses)
				}
			})
		})
	}
}

// A refused connection raises no suspicion if another member reaches the peer in time.
func TestIndirectAnswerPreventsSuspicion(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T, nw network) {
		cfg := nw.defaults("a")
		withoutDetours(&cfg) // a detour would answer the probe too
		a := start(t, cfg)
		b := start(t, nw.defaults("b", a.Addr()))
		c := start(t, nw.defaults("c", a.Addr()))
		await(t, a, "b", transport.Alive)
		await(t, a, "c", transport.Alive)

		nw.SetDelay(netip.MustParseAddrPort(c.Addr()), 20*time.Millisecond) // the refusal comes first
		closed := nw.NewAddr().String()
		a.redirect(func(addr string) string {
			if addr == b.Addr() {
				return closed
			}
			return addr
		})
		for range 500 {
			time.Sleep(10 * time.Millisecond)
			if p, _ := a.parts.Roster.Find("b"); p.State != transport.Alive {
				t.Fatalf("a lists b as %v, want alive", p.State)
			}
		}
	})
}

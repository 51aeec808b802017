package virtual

import (
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/testutil"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/memnet"
)

// A node whose clock differs from the majority's reports the offset in its status, in a metric, and
// in one log line every ten minutes. A node in the majority logs nothing. Without a majority, it
// reports the disagreement.
func TestClockSkewIsReported(t *testing.T) {
	for _, tt := range []struct {
		others []time.Duration // how far each peer's clock is ahead
		want   time.Duration   // Status.ClockAhead
		line   string
	}{
		{[]time.Duration{9 * time.Minute, 9 * time.Minute}, -9 * time.Minute, "this node's clock is wrong"},
		{[]time.Duration{-2 * time.Hour, -2 * time.Hour}, 2 * time.Hour, "this node's clock is wrong"},
		{[]time.Duration{9 * time.Minute}, -9 * time.Minute, "clocks differ and there is no majority"},
		{[]time.Duration{0, 9 * time.Minute}, 0, ""},
	} {
		t.Run(fmt.Sprint(tt.others), func(t *testing.T) {
			t.Parallel()
			bubble.Test(t, func(t *testing.T) {
				net := memnet.New(memnet.Config{})
				log, registry := new(fixture.Log), prometheus.NewPedanticRegistry()
				a := fixture.Start(t, net, "a", fixture.Metrics(registry), log.Use)
				for i, skew := range tt.others {
					peers := []string{"a"}
					for j := range i {
						peers = append(peers, fmt.Sprint("p", j))
					}
					startFakePeer(t, net, fmt.Sprint("p", i), skew, 0, peers...)
				}
				time.Sleep(25 * time.Minute)
				if got := a.Status().ClockAhead; (got - tt.want).Abs() > time.Second {
					t.Errorf("Status.ClockAhead is %v, want %v", got, tt.want)
				}
				if got, ok := fixture.Scrape(t, registry)[`scuttlebutt_clock_ahead_seconds{node="a"}`]; !ok || got > tt.want.Seconds()+1 || got < tt.want.Seconds()-1 {
					t.Errorf("scuttlebutt_clock_ahead_seconds = %v (present: %v), want %v", got, ok, tt.want.Seconds())
				}
				lines := log.Lines("clock")
				if tt.line == "" && len(lines) > 0 || tt.line != "" && (len(lines) < 2 || len(lines) > 3) {
					t.Errorf("logged %d lines in 25 minutes, want 2 or 3 if the clock is off and none otherwise: %q", len(lines), lines)
				}
				for _, l := range lines {
					if !strings.Contains(l, tt.line) || !strings.Contains(l, "ahead="+tt.want.String()[:2]) {
						t.Errorf("logged %q, want %q and the offset %v", l, tt.line, tt.want)
					}
				}
			})
		})
	}
}

// maxDrift is how far in the future a timestamp may be before its update is held back.
const maxDrift = 10 * time.Minute

// A wiretap records what messages say about one replica, and how far ahead all timestamps are.
type wiretap struct {
	replica clock.Replica

	mu      sync.Mutex
	marked  map[string]bool          // nodes whose digest marks the replica as held
	carried map[string]int           // by sender: the number of the replica's updates
	ahead   map[string]time.Duration // by writer: the largest lead of a timestamp
}

func startWiretap(net *memnet.Network, r clock.Replica) *wiretap {
	w := &wiretap{replica: r, marked: map[string]bool{}, carried: map[string]int{}, ahead: map[string]time.Duration{}}
	net.Tap(func(from, _ string, _ transport.Channel, msg []byte) {
		if m, err := codec.Decode(msg); err == nil {
			w.observe(from, m)
		}
	})
	return w
}

func (w *wiretap) observe(from string, m *engine.Message) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, d := range m.Digest.Entries {
		if d.Replica == w.replica && m.Kind != engine.Pull {
			w.marked[from] = d.Held
		}
	}
	for _, b := range m.Batches {
		for _, u := range b.Updates {
			if b.Replica == w.replica {
				w.carried[from]++
			}
			w.ahead[b.Replica.Node] = max(w.ahead[b.Replica.Node], time.Until(u.Time.Time()))
		}
	}
}

// A node of an earlier release takes its timestamps from a clock that is 25 minutes ahead. Its
// peers hold its updates back without rejecting them, keep replicating, and do not follow its
// clock. After 15 minutes they apply the updates.
func TestFastClockIsHeld(t *testing.T) {
	testutil.SkipIfShort(t)
	bubble.Test(t, func(t *testing.T) {
		const skew = 25 * time.Minute
		net := memnet.New(memnet.Config{Faults: memnet.Faults{Loss: 0.1, MaxDelay: 20 * time.Millisecond}})
		registry := prometheus.NewPedanticRegistry()
		metrics := fixture.Metrics(registry)
		peers := []*fixture.Node{fixture.Start(t, net, "a", metrics), fixture.Start(t, net, "b", metrics), fixture.Start(t, net, "c", metrics)}
		a, b, c := peers[0], peers[1], peers[2]
		for _, p := range peers { // a node that has written does not adopt the time of the first member that it hears
			p.Set(t, "by "+p.Name, "v")
		}
		fast := startFakePeer(t, net, "fast", skew, int(engine.FormatClocks), "a", "b", "c")
		self := fast.engine.Self()
		heard := startWiretap(net, self)
		a.Set(t, "shared", "before")
		fixture.Must(t, fast.set("shared", "future")) // it has not heard from any peer yet
		fixture.Must(t, fast.set("k", "future"))
		started := time.Now()

		time.Sleep(time.Minute)
		if err := fast.set("k", "no"); !errors.Is(err, gossip.ErrClock) { //nolint:staticcheck // the peer acts as release 0.1
			t.Errorf("a write under a clock %v ahead of all peers: %v, want ErrClock", skew, err)
		}
		for i := range 12 { // up to 13 minutes
			p := peers[i%3]
			p.Set(t, fmt.Sprint("other", i), "v")
			time.Sleep(time.Minute)
			for _, q := range peers {
				if !q.Has(fmt.Sprint("other", i), "v")() || !q.Has("shared", "before")() {
					t.Errorf("%s after %v: want the key other%d, and the old value of shared", q.Name, time.Since(started), i)
				}
				if v := q.Status().Vector.Version(self); v != 0 {
					t.Errorf("%s after %v: version %d of a held replica, want 0", q.Name, time.Since(started), v)
				}
			}
		}
		metered := fixture.Scrape(t, registry)
		heard.mu.Lock()
		for _, p := range peers {
			if !heard.marked[p.Name] {
				t.Errorf("the digest of %s does not mark %v as held", p.Name, self)
			}
			if s := p.Status().Stats; s.Held == 0 || s.Held > 3 || s.Forks+s.Mismatches+s.Epochs > 0 {
				t.Errorf("%s held %d batches, want 1 to 3, and no forks, mismatches, or new epochs: %+v", p.Name, s.Held, s)
			}
			if n := metered[fmt.Sprintf("scuttlebutt_held_total{node=%q}", p.Name)]; n == 0 {
				t.Errorf("%s: scuttlebutt_held_total = 0, want more", p.Name)
			}
			if d := heard.ahead[p.Name]; d > 2*time.Second {
				t.Errorf("%s wrote a timestamp %v ahead, want it to ignore the fast clock", p.Name, d)
			}
		}
		if n := heard.carried["fast"]; n > 12 {
			t.Errorf("the held updates were sent %d times, want at most 12", n)
		}
		heard.mu.Unlock()

		time.Sleep(time.Until(started.Add(skew - maxDrift + 10*time.Second)))
		for _, p := range peers {
			if !p.Has("shared", "future")() || !p.Has("k", "future")() || p.Status().Vector.Version(self) != 2 {
				t.Errorf("%s has applied %d held updates after they became due, want 2 and their values", p.Name, p.Status().Vector.Version(self))
			}
		}
		// The last writer wins, so the others can overwrite the key only once their clocks have
		// passed its timestamp.
		time.Sleep(maxDrift + time.Second)
		b.Set(t, "shared", "after")
		fixture.Eventually(t, 10*time.Second, "all agree on the last write", func() bool {
			return fixture.Agree(peers...)() && c.Has("shared", "after")() && fast.vector() == c.Status().Vector.String()
		})
		fixture.CheckInvariants(t, peers...)
	})
}

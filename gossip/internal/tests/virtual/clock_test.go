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
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/memnet"
)

// A node whose clock differs from the others' says so: in its status, by a metric, and with one
// line each ten minutes that names the difference. Others say nothing; of two alone both do.
func TestClockSkewIsReported(t *testing.T) {
	for _, tt := range []struct {
		others []time.Duration // how far their clocks are ahead
		want   time.Duration   // how far ahead this node's is of theirs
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
					t.Errorf("the metric is %v, %v; want %v", got, ok, tt.want.Seconds())
				}
				lines := log.Lines("clock")
				if tt.line == "" && len(lines) > 0 || tt.line != "" && (len(lines) < 2 || len(lines) > 3) {
					t.Errorf("%d lines in 25 minutes: %q", len(lines), lines)
				}
				for _, l := range lines {
					if !strings.Contains(l, tt.line) || !strings.Contains(l, "ahead="+tt.want.String()[:2]) {
						t.Errorf("%q, want %q and %v", l, tt.line, tt.want)
					}
				}
			})
		})
	}
}

// maxDrift is how far ahead an update may be.
const maxDrift = 10 * time.Minute

// wiretap looks at what nodes say of a replica, and when they say that updates
// were written.
type wiretap struct {
	replica clock.Replica

	mu      sync.Mutex
	marked  map[string]bool          // nodes whose digest marks the replica as held
	carried map[string]int           // updates of the replica that nodes sent
	ahead   map[string]time.Duration // by writer: the most that one of its updates was ahead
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

// A node of an earlier release, which goes by its clock, and that is 25 minutes ahead: what it writes is held where it arrives
// and nowhere refused, all else goes on, nobody's clock follows, and after 15
// minutes all show it.
func TestFastClockIsHeld(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		const skew = 25 * time.Minute
		net := memnet.New(memnet.Config{Faults: memnet.Faults{Loss: 0.1, MaxDelay: 20 * time.Millisecond}})
		registry := prometheus.NewPedanticRegistry()
		metrics := fixture.Metrics(registry)
		peers := []*fixture.Node{fixture.Start(t, net, "a", metrics), fixture.Start(t, net, "b", metrics), fixture.Start(t, net, "c", metrics)}
		a, b, c := peers[0], peers[1], peers[2]
		for _, p := range peers { // who has written has a time, and does not take over that of the first member that it hears
			p.Set(t, "by "+p.Name, "v")
		}
		fast := startFakePeer(t, net, "fast", skew, int(engine.FormatClocks), "a", "b", "c")
		self := fast.engine.Self()
		heard := startWiretap(net, self)
		a.Set(t, "shared", "before")
		if err := fast.set("shared", "future"); err != nil { // it has heard nobody yet
			t.Fatal(err)
		}
		fixture.Must(t, fast.set("k", "future"))
		started := time.Now()

		time.Sleep(time.Minute)
		if err := fast.set("k", "no"); !errors.Is(err, gossip.ErrClock) {
			t.Errorf("a write under a clock %v ahead of all peers: %v, want ErrClock", skew, err)
		}
		for i := range 12 { // up to 13 minutes
			p := peers[i%3]
			p.Set(t, fmt.Sprint("other", i), "v")
			time.Sleep(time.Minute)
			for _, q := range peers {
				if !q.Has(fmt.Sprint("other", i), "v")() || !q.Has("shared", "before")() {
					t.Errorf("%s after %v: other%d missing, or shared not as before", q.Name, time.Since(started), i)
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
				t.Errorf("%s does not say that it holds %v back", p.Name, self)
			}
			if s := p.Status().Stats; s.Held == 0 || s.Held > 3 || s.Forks+s.Mismatches+s.Epochs > 0 {
				t.Errorf("%s held %d batches, want 1 to 3, nothing else: %+v", p.Name, s.Held, s)
			}
			if n := metered[fmt.Sprintf("scuttlebutt_held_total{node=%q}", p.Name)]; n == 0 {
				t.Errorf("%s: scuttlebutt_held_total is 0", p.Name)
			}
			if d := heard.ahead[p.Name]; d > 2*time.Second {
				t.Errorf("%s wrote %v ahead: it believed the fast clock", p.Name, d)
			}
		}
		if n := heard.carried["fast"]; n > 12 {
			t.Errorf("updates that all hold back were sent %d times", n)
		}
		heard.mu.Unlock()

		time.Sleep(time.Until(started.Add(skew - maxDrift + 10*time.Second)))
		for _, p := range peers {
			if !p.Has("shared", "future")() || !p.Has("k", "future")() || p.Status().Vector.Version(self) != 2 {
				t.Errorf("%s: %d of 2 held updates applied when their time had come", p.Name, p.Status().Vector.Version(self))
			}
		}
		// Its key is theirs only with a clock beyond it: last writer wins.
		time.Sleep(maxDrift + time.Second)
		b.Set(t, "shared", "after")
		fixture.Eventually(t, 10*time.Second, "all agree on the last write", func() bool {
			return fixture.Agree(peers...)() && c.Has("shared", "after")() && fast.vector() == c.Status().Vector.String()
		})
		fixture.CheckInvariants(t, peers...)
	})
}

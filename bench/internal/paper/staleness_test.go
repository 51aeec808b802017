//go:build long

package paper

import (
	"slices"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/flowcontrol"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/sim"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// A participant writes the keys a, b, a, and a at 1, 2, 3, and 4 s. A reader is sampled at 10 s.
func TestUnseen(t *testing.T) {
	l := newWriteLog(1)
	for i, key := range []byte("abaa") {
		l.record(0, time.Duration(i+1)*time.Second, key)
	}
	for _, tt := range []struct {
		name  string
		held  keyVersions
		stale int
		age   time.Duration
	}{
		{"nothing", keyVersions{}, 2, 9 * time.Second},
		{"the first write", keyVersions{'a': 1}, 2, 8 * time.Second},
		{"the first two writes", keyVersions{'a': 1, 'b': 2}, 1, 7 * time.Second},
		{"skipped an overwritten write", keyVersions{'b': 2}, 1, 9 * time.Second},
		{"an outdated overwrite", keyVersions{'a': 3, 'b': 2}, 1, 6 * time.Second},
		{"everything", keyVersions{'a': 4, 'b': 2}, 0, 0},
	} {
		stale, age := l.writers[0].unseen(10*time.Second, &tt.held)
		if stale != tt.stale || age != tt.age {
			t.Errorf("%s: %d stale keys, staleness %v; want %d, %v", tt.name, stale, age, tt.stale, tt.age)
		}
	}
}

// An oracle computes the lag by brute force. It looks only at the engines, and so depends on
// neither the write log nor the readers' indexes.
type oracle struct {
	sim    *sim.Sim
	writes map[clock.Dot]observedWrite
}

type observedWrite struct {
	owner int
	key   byte
	at    time.Time
}

func retained(n *sim.Node) []*model.Update { return n.Engine().RetainedAfter(clock.Dot{}, 1<<20) }

// observe records new writes. It must run after every event.
func (o *oracle) observe() {
	for i, n := range o.sim.Nodes() {
		for _, u := range retained(n) {
			if u.Replica != n.Engine().Self() {
				continue
			}
			if _, ok := o.writes[u.Dot]; !ok {
				o.writes[u.Dot] = observedWrite{owner: i, key: u.Key[0], at: o.sim.Now()}
			}
		}
	}
}

// lag also returns the number of unseen writes that the readers' version vectors have passed.
func (o *oracle) lag() (l lag, skipped int) {
	nodes := o.sim.Nodes()
	stale := make(map[[3]int]bool) // by reader, owner, and key
	for i, n := range nodes {
		held := retained(n)
		var oldest, oldestLight float64
		for dot, w := range o.writes {
			covers := func(u *model.Update) bool {
				sameKey := u.Replica == dot.Replica && u.Key[0] == w.key
				return sameKey && u.Version >= dot.Version
			}
			if slices.ContainsFunc(held, covers) {
				continue
			}
			stale[[3]int{i, w.owner, int(w.key)}] = true
			age := o.sim.Now().Sub(w.at).Seconds()
			oldest = max(oldest, age)
			if w.owner >= len(nodes)/2 {
				oldestLight = max(oldestLight, age)
			}
			if n.Vector().Version(dot.Replica) >= dot.Version {
				skipped++
			}
		}
		l.staleness = append(l.staleness, oldest)
		l.lightStaleness = append(l.lightStaleness, oldestLight)
	}
	l.stale = float64(len(stale)) / float64(len(nodes))
	return l, skipped
}

// compareWithOracle runs a load for 20 s, and checks the lag after every second.
func compareWithOracle(t *testing.T, s *simulation, write load) {
	t.Helper()
	o := oracle{sim: s.sim, writes: make(map[clock.Dot]observedWrite)}
	totalSkipped := 0
	for range 20 {
		write(s, 2)
		done := false
		s.sim.At(s.now()+time.Second, func() { done = true })
		err := s.sim.Until(2*time.Second, "the next sample", func() bool {
			o.observe()
			return done
		})
		if err != nil {
			t.Fatal(err)
		}
		got := s.lag()
		want, skipped := o.lag()
		sameStaleness := slices.Equal(got.staleness, want.staleness) && slices.Equal(got.lightStaleness, want.lightStaleness)
		if got.stale != want.stale || !sameStaleness {
			t.Fatalf("lag at %v:\n got %+v\nwant %+v", s.now(), got, want)
		}
		totalSkipped += skipped
	}
	if totalSkipped == 0 {
		t.Error("no reader skipped an overwritten write, want a load that tells keys from version vectors")
	}
}

func TestLagMatchesOracle(t *testing.T) {
	t.Parallel()
	size := clusterSize{nodes: 6, keys: 6, budget: 3}
	for _, order := range []engine.Order{engine.Depth, engine.Breadth, engine.Span, engine.Hybrid} {
		for name, write := range map[string]load{"even": evenLoad, "skewed": zipfLoad} {
			t.Run(order.String()+"/"+name, func(t *testing.T) {
				s, err := newSimulation(size, order, 1, randomPartners, nil)
				if err != nil {
					t.Fatal(err)
				}
				compareWithOracle(t, s, write)
			})
		}
	}
	for _, c := range controllers {
		t.Run(c.name, func(t *testing.T) {
			s, err := newSimulation(size, engine.Depth, 1, c.partners, func(string) flowcontrol.Controller { return c.make() })
			if err != nil {
				t.Fatal(err)
			}
			s.startThrottledLoad(func(int) float64 { return greedyRate })
			compareWithOracle(t, s, evenLoad) // the additional writes ensure a backlog
		})
	}
}

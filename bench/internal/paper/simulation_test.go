package paper

import (
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
)

// Participant 0 writes the keys a, b, and a. Participant 1 writes a, and participant 2 writes
// nothing.
func TestLag(t *testing.T) {
	l := newWriteLog(3)
	for _, w := range []struct {
		i   int
		at  time.Duration
		key byte
	}{{0, time.Second, 'a'}, {0, 2 * time.Second, 'b'}, {1, 3 * time.Second, 'a'}, {0, 4 * time.Second, 'a'}} {
		l.record(w.i, w.at, w.key)
	}
	for _, tt := range []struct {
		name      string
		known     [3][3]clock.Version // by reader and writer
		stale     int                 // total of all participants
		staleness [3]float64          // by writer
	}{
		{"all", [3][3]clock.Version{{3, 1, 0}, {3, 1, 0}, {3, 1, 0}}, 0, [3]float64{}},
		{"nothing", [3][3]clock.Version{{3, 0, 0}, {0, 1, 0}, {0, 0, 0}}, 1 + 2 + 3, [3]float64{9, 7, 0}},
		// A reader at version 1 of participant 0 has two outdated keys, and a reader at version 2
		// has one.
		{"some", [3][3]clock.Version{{3, 1, 0}, {1, 1, 0}, {2, 1, 0}}, 2 + 1, [3]float64{8, 0, 0}},
		// A writer's knowledge of its own writes is ignored.
		{"writer lacks its own writes", [3][3]clock.Version{{0, 1, 0}, {3, 0, 0}, {3, 1, 0}}, 0, [3]float64{}},
		// A reader may have writes that are not in the log yet.
		{"ahead of the log", [3][3]clock.Version{{3, 2, 0}, {4, 1, 0}, {3, 1, 1}}, 0, [3]float64{}},
	} {
		got := l.lag(10*time.Second, func(i, r int) clock.Version { return tt.known[i][r] })
		if want := float64(tt.stale) / 3; got.stale != want || [3]float64(got.staleness) != tt.staleness {
			t.Errorf("%s: # stale %v, staleness %v; want %v, %v", tt.name, got.stale, got.staleness, want, tt.staleness)
		}
		if want := max(tt.staleness[0], tt.staleness[1], tt.staleness[2]); got.max() != want {
			t.Errorf("%s: max staleness %v, want %v", tt.name, got.max(), want)
		}
	}
}

// The write log agrees with the engines.
func TestSimulationLag(t *testing.T) {
	s, err := newSimulation(clusterSize{nodes: 5, keys: 4, budget: 100}, 0, 1, randomPartners, nil)
	if err != nil {
		t.Fatal(err)
	}
	stale := 0.0
	err = s.run(t.Context(), 30, func(at int) {
		l := s.lag()
		stale += l.stale
		if at < 10 {
			evenLoad(s, 3)
		}
		if at == 30 && (l.stale != 0 || l.max() != 0) {
			t.Errorf("20 s after the last write: # stale %v, max staleness %v; want 0 and 0", l.stale, l.max())
		}
	})
	if err != nil {
		t.Fatal(err)
	}
	if stale == 0 {
		t.Error("the stale count was always 0, want more while participants write")
	}
	for i, n := range s.sim.Nodes() {
		if got, want := int(n.Engine().Vector().Version(s.replicas[i])), len(s.log.writers[i].times); got != want {
			t.Errorf("participant %d has version %d, want %d as in the write log", i, got, want)
		}
	}
}

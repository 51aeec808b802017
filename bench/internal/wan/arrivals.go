package wan

import (
	"context"
	"fmt"
	"sync"
	"time"
)

// A spread is the progress of one write.
type spread struct {
	writer              int
	due                 time.Time
	reached             int           // number of nodes
	ownZone, everywhere time.Duration // from due until the latest arrival
}

// arrivals tracks writes until all nodes show them. It is safe for concurrent use.
type arrivals struct {
	nodes   int
	mu      sync.Mutex
	pending map[string]*spread // by key
}

func newArrivals(nodes int) *arrivals {
	return &arrivals{nodes: nodes, pending: map[string]*spread{}}
}

// expect starts to track a write. The result may be read once no write is incomplete.
func (a *arrivals) expect(writer int, key string, due time.Time) *spread {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.pending[key] = &spread{writer: writer, due: due}
	return a.pending[key]
}

// forget stops tracking a write that was not accepted.
func (a *arrivals) forget(key string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	delete(a.pending, key)
}

// arrived records that a node shows a key. It must be called once for each node and key.
func (a *arrivals) arrived(node int, key string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	s := a.pending[key]
	s.everywhere = time.Since(s.due)
	if node%zoneCount == s.writer%zoneCount {
		s.ownZone = s.everywhere
	}
	s.reached++
	if s.reached == a.nodes {
		delete(a.pending, key)
	}
}

// incomplete returns the number of writes that some node does not show yet.
func (a *arrivals) incomplete() int {
	a.mu.Lock()
	defer a.mu.Unlock()
	return len(a.pending)
}

// await waits until all nodes show all writes, and fails if that takes longer than limit.
func (a *arrivals) await(ctx context.Context, limit time.Duration) error {
	const pollInterval = 20 * time.Millisecond
	for began := time.Now(); a.incomplete() > 0; {
		if time.Since(began) > limit {
			return fmt.Errorf("%d writes have not reached all nodes after %v", a.incomplete(), limit)
		}
		if err := sleep(ctx, pollInterval); err != nil {
			return err
		}
	}
	return nil
}

package monitor

import (
	"slices"
	"sync"
	"time"
)

const (
	// strangerWindow is how long a rejected message counts as recent. It is longer than the time
	// between two attempts of a node to join.
	strangerWindow = time.Minute
	// strangerInterval is the time between two samples of the transport's counter.
	strangerInterval = 5 * time.Second
)

// strangerTracker turns the total number of messages with a wrong key or cluster name into the number
// of recent ones.
type strangerTracker struct {
	mu        sync.Mutex
	total     uint64
	increases []increase // within strangerWindow, oldest first
}

// An increase is the growth of the total during the strangerInterval that begins at a given time.
type increase struct {
	at    time.Time
	count uint64
}

// WatchStrangers samples the total number of messages that were rejected because of their key or
// cluster name, until the core is closed.
func (m *Monitor) WatchStrangers(total func() uint64) {
	ticker := time.NewTicker(strangerInterval)
	defer ticker.Stop()
	for {
		select {
		case <-m.core.Done():
			return
		case <-ticker.C:
			m.RecentStrangers(total())
		}
	}
}

// RecentStrangers records the current total of rejected messages, and returns how many of them arrived
// in about the last minute. It is safe for concurrent use.
func (m *Monitor) RecentStrangers(total uint64) (recent uint64) {
	t, now := &m.strangers, time.Now()
	t.mu.Lock()
	defer t.mu.Unlock()
	t.increases = slices.DeleteFunc(t.increases, func(i increase) bool { return now.Sub(i.at) >= strangerWindow })
	if total > t.total {
		if n := len(t.increases); n == 0 || now.Sub(t.increases[n-1].at) >= strangerInterval {
			t.increases = append(t.increases, increase{at: now})
		}
		t.increases[len(t.increases)-1].count += total - t.total
		t.total = total
	}
	for _, i := range t.increases {
		recent += i.count
	}
	return recent
}

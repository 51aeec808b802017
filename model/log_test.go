package model

import (
	"fmt"
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
)

// stalledLogWatch appends 2n events and truncates the first n one by one, while a watch takes
// nothing. It returns the number of times that the watcher examined an event, and the most pending
// events that it held beyond twice the length of the log.
func stalledLogWatch(n int) (examined, excess int) {
	var m Log[string]
	w := &logWatcher{
		lists: m.sortedChunks, count: func() int { return m.count },
		supersedes: func(a, b *Update) bool {
			examined++
			return m.Supersedes(a, b)
		},
	}
	w.Start()
	note := func(u *Update) {
		m.Apply(u)
		w.Note(Change{New: u})
		excess = max(excess, len(w.pending)-2*m.count)
	}
	a := clock.Replica{Node: "a", Epoch: 1}
	at := func(v int) clock.Dot { return clock.Dot{Replica: a, Version: clock.Version(v)} }
	for i := 1; i <= 2*n; i++ {
		note(&Update{Dot: at(i), Time: clock.Timestamp(i), Key: eventKey(1, uint64(i))})
		if i > n {
			old := &Update{Dot: at(i - n), Time: clock.Timestamp(i - n)}
			note(&Update{Dot: at(3*n + i), Time: clock.Timestamp(3*n + i), Kind: Tombstone, Key: []byte("a"), Value: cutoffAt(old).append(nil)})
		}
	}
	if w.Take(); len(w.taken) != n || w.taken[0].Version != clock.Version(n+1) {
		panic(fmt.Sprintf("Take gives %d events, want the last %d", len(w.taken), n))
	}
	return examined, excess
}

// A stalled watch does work linear in the number of events, and its buffer is bounded by the length
// of the log.
func TestLogWatchWork(t *testing.T) {
	few, _ := stalledLogWatch(1_000)
	many, excess := stalledLogWatch(10_000)
	if few == 0 || many > 12*few || excess > bufferSlack {
		t.Errorf("examined %d events with n=1,000 and %d with n=10,000, with %d excess pending; want linear work and a bounded buffer", few, many, excess)
	}
}

package sizing

import (
	"slices"
	"sort"
	"time"
)

// A Ledger computes the inputs of the rule from a test's writes, without asking a node: the peak of the
// live data, the writes of the busiest minute, and the deletes that are held. Sizes include the overhead. The zero value is empty.
type Ledger struct {
	data    gauge
	writes  gauge
	deletes gauge
}

// Add records a new item that expires or is deleted after the given time.
func (l *Ledger) Add(size int, lifetime time.Duration) {
	l.data.add(size, lifetime)
	l.Write(size)
}

// Write records a write that adds no live data, such as an overwrite or a delete.
func (l *Ledger) Write(size int) { l.writes.add(size, time.Minute) }

// Hold records a delete while a member is failed or slow, with the default Config.RemoveAfter.
func (l *Ledger) Hold(size int) { l.deletes.add(size, 10*time.Minute) }

// ResetWrites forgets the busiest minute, so that an initial load does not raise the limit for a whole test.
func (l *Ledger) ResetWrites() { l.writes = gauge{} }

// A gauge is a sum of amounts that each count for a limited time.
type gauge struct {
	amounts []amount // sorted by end
	sum     int
	peak    int
}

type amount struct {
	size int
	end  time.Time
}

func (g *gauge) add(size int, d time.Duration) {
	now := time.Now()
	for len(g.amounts) > 0 && !g.amounts[0].end.After(now) {
		g.sum -= g.amounts[0].size
		g.amounts = g.amounts[1:]
	}
	end := now.Add(d)
	i := sort.Search(len(g.amounts), func(i int) bool { return g.amounts[i].end.After(end) })
	if i > 0 && g.amounts[i-1].end.Equal(end) {
		g.amounts[i-1].size += size // keeps the ledger small, because it is on the heap that tests measure
	} else {
		g.amounts = slices.Insert(g.amounts, i, amount{size, end})
	}
	g.sum += size
	g.peak = max(g.peak, g.sum)
}

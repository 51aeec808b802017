package throttle

import (
	"sort"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
)

// maxMarks limits the length of a history.
const maxMarks = 512

// A history records how many bytes one incarnation had written, by version and by time.
type history struct {
	step  time.Duration // writes within this time share a mark
	marks []mark        // oldest first, starting with a zero mark
}

// A mark stands for consecutive writes.
type mark struct {
	at      time.Time     // the time of the first write
	version clock.Version // the version of the last write
	total   int64         // the bytes written through that version
}

func newHistory(step time.Duration) history { return history{step: step, marks: []mark{{}}} }

// total returns the number of bytes written.
func (h *history) total() int64 { return h.marks[len(h.marks)-1].total }

// add records an update.
func (h *history) add(now time.Time, version clock.Version, bytes int) {
	if len(h.marks) == maxMarks {
		h.thin()
	}
	if now.Sub(h.marks[len(h.marks)-1].at) >= h.step {
		h.marks = append(h.marks, mark{at: now, total: h.total()})
	}

	last := &h.marks[len(h.marks)-1]
	last.version = version
	last.total += int64(bytes)
}

// thin drops every other mark in the older half.
func (h *history) thin() {
	kept := h.marks[:0]
	for i, m := range h.marks {
		if i%2 == 0 || i >= maxMarks/2 {
			kept = append(kept, m)
		}
	}
	h.marks = kept
}

// before returns about how many bytes were written before t.
func (h *history) before(t time.Time) int64 {
	i := sort.Search(len(h.marks)-1, func(i int) bool { return !h.marks[i+1].at.Before(t) })
	return h.marks[i].total
}

// through returns about how many bytes were written up to and including a version.
func (h *history) through(version clock.Version) int64 {
	i := sort.Search(len(h.marks), func(i int) bool { return h.marks[i].version > version })
	if i == len(h.marks) {
		return h.total()
	}

	from, to := h.marks[i-1], h.marks[i]
	fraction := float64(version-from.version) / float64(to.version-from.version)
	return from.total + int64(fraction*float64(to.total-from.total))
}

package main

import (
	"math"
	"slices"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
)

// writeLog is what participants have written, for measuring what others have not
// seen of it. Participants are numbered from 0.
type writeLog struct {
	writers []writer
}

// writer is what one participant has written.
type writer struct {
	times  []time.Duration        // when, by version − 1; ascending
	latest map[byte]clock.Version // of each key
	sorted []clock.Version        // values of latest, ascending; nil: to be made
}

func newWriteLog(n int) *writeLog {
	l := &writeLog{writers: make([]writer, n)}
	for i := range l.writers {
		l.writers[i].latest = make(map[byte]clock.Version)
	}
	return l
}

// record notes that a participant wrote a key, and returns the version.
func (l *writeLog) record(i int, now time.Duration, key byte) clock.Version {
	o := &l.writers[i]
	o.times = append(o.times, now)
	v := clock.Version(len(o.times))
	o.latest[key] = v
	o.sorted = nil
	return v
}

// stale is how many keys of this owner have another value for who knows it up to v.
func (o *writer) stale(v clock.Version) int {
	if o.sorted == nil {
		for _, version := range o.latest {
			o.sorted = append(o.sorted, version)
		}
		slices.Sort(o.sorted)
	}
	at, _ := slices.BinarySearch(o.sorted, v+1)
	return len(o.sorted) - at
}

// age is how long ago the first write after v was, 0 if there is none.
func (o *writer) age(now time.Duration, v clock.Version) time.Duration {
	if int(v) >= len(o.times) {
		return 0
	}
	return now - o.times[v]
}

// lag is what participants have not seen at one moment.
type lag struct {
	stale     float64   // mappings older than the owner's, mean over participants
	staleness []float64 // for each owner the largest staleness at any participant, in seconds
}

// max is the largest staleness of all.
func (l lag) max() float64 { return slices.Max(append([]float64{0}, l.staleness...)) }

// lag compares with what each participant knows: known(i, r) is up to which
// version i knows r.
func (l *writeLog) lag(now time.Duration, known func(i, r int) clock.Version) lag {
	n := len(l.writers)
	sum, worst := 0, make([]float64, n)
	for r := range n {
		o := &l.writers[r]
		for i := range n {
			if i == r {
				continue
			}
			v := known(i, r)
			sum += o.stale(v)
			worst[r] = math.Max(worst[r], o.age(now, v).Seconds())
		}
	}
	return lag{stale: float64(sum) / float64(n), staleness: worst}
}

package paper

import (
	"slices"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/bench/internal/report"
	"github.com/insecure-scuttlebutt/scuttlebutt/bench/internal/slots"
	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// A lag describes how far the participants are behind at one moment.
//
// A reader's staleness is the age of the oldest write that it has not seen, either directly or
// through a later write to the same key. sim.Precise defines it in the same way for the baselines.
type lag struct {
	stale          float64   // mean number of outdated keys per participant
	staleness      []float64 // in seconds, by reader
	lightStaleness []float64 // the same for the keys of light writers; nil for the baselines
}

// stalenessCurves summarizes the readers' staleness in seconds, with one value per second.
type stalenessCurves struct {
	worst   curve // maximum over the readers
	typical curve // mean over the readers
}

func newStalenessCurves(name string) stalenessCurves {
	return stalenessCurves{worst: curve{name: name}, typical: curve{name: name}}
}

func (s *stalenessCurves) record(byReader []float64) {
	s.worst.values = append(s.worst.values, slices.Max(byReader))
	s.typical.values = append(s.typical.values, report.Mean(byReader))
}

// readerKinds lists the curves of a stalenessCurves, for the tables and figures that show both.
var readerKinds = []struct {
	name       string
	fileSuffix string
	yLabel     string
	of         func(stalenessCurves) curve
}{
	{"worst reader", "", "staleness, maximum over readers (s)", func(s stalenessCurves) curve { return s.worst }},
	{"typical reader", "-typical", "staleness, mean over readers (s)", func(s stalenessCurves) curve { return s.typical }},
}

// keyVersions holds a version for each key of one writer, or 0 if the key has no value.
type keyVersions [256]clock.Version

// A reader is a participant's model, with an index of the version that it has of each key.
//
// The version vector cannot replace the index. It advances past a write that was overwritten before
// it was sent, although the key stays stale until the overwrite arrives.
type reader struct {
	state    *slots.Model
	byWriter map[clock.Replica]*keyVersions
}

func newReader() *reader {
	return &reader{state: slots.New(), byWriter: make(map[clock.Replica]*keyVersions)}
}

// versions returns the versions that the reader has of a writer's keys.
func (r *reader) versions(id clock.Replica) *keyVersions {
	held := r.byWriter[id]
	if held == nil {
		held = new(keyVersions)
		r.byWriter[id] = held
	}
	return held
}

// Apply implements model.Model.
func (r *reader) Apply(u *model.Update) model.Effect {
	held := r.versions(u.Replica)
	held[u.Key[0]] = max(held[u.Key[0]], u.Version)
	return r.state.Apply(u)
}

// Discard implements model.Model.
func (r *reader) Discard(u *model.Update) {
	if held := r.versions(u.Replica); held[u.Key[0]] == u.Version {
		held[u.Key[0]] = 0
	}
	r.state.Discard(u)
}

// Supersedes implements model.Model.
func (r *reader) Supersedes(a, b *model.Update) bool { return r.state.Supersedes(a, b) }

// A writeLog records all writes, to compute how far participants are behind. Participants are
// numbered from 0.
type writeLog struct {
	writers []writer
}

// A writer holds the writes of one participant.
type writer struct {
	times  []time.Duration // indexed by version − 1
	keys   []byte          // indexed by version − 1
	latest keyVersions
}

func newWriteLog(n int) *writeLog { return &writeLog{writers: make([]writer, n)} }

// record records that participant i wrote a key.
func (l *writeLog) record(i int, now time.Duration, key byte) {
	w := &l.writers[i]
	w.times = append(w.times, now)
	w.keys = append(w.keys, key)
	w.latest[key] = clock.Version(len(w.times))
}

// unseen returns the number of this writer's keys that are outdated at a reader with the given
// versions, and the age of the oldest write that the reader has not seen.
func (w *writer) unseen(now time.Duration, held *keyVersions) (stale int, age time.Duration) {
	for i, key := range w.keys {
		version := clock.Version(i + 1)
		if version <= held[key] {
			continue
		}
		age = max(age, now-w.times[i])
		if version == w.latest[key] {
			stale++
		}
	}
	return stale, age
}

// lag computes the lag, given that participant i has the versions held(i, w) of the keys of w.
func (l *writeLog) lag(now time.Duration, held func(i, w int) *keyVersions) lag {
	n := len(l.writers)
	out := lag{staleness: make([]float64, n), lightStaleness: make([]float64, n)}
	total := 0
	for i := range n {
		for w := range n {
			stale, age := l.writers[w].unseen(now, held(i, w))
			total += stale
			out.staleness[i] = max(out.staleness[i], age.Seconds())
			if isLight(w, n) {
				out.lightStaleness[i] = max(out.lightStaleness[i], age.Seconds())
			}
		}
	}
	out.stale = float64(total) / float64(n)
	return out
}

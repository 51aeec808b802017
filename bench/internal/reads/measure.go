package reads

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/bench/internal/report"
)

// A readKind is one of the reads that are measured.
type readKind struct {
	name  string
	isGet bool
	keys  []string // the arguments, in random order
	want  int      // the number of values that each read finds
}

func readKinds(d *dataset) []readKind {
	shuffled := func(keys []string) []string {
		keys = slices.Clone(keys)
		rand.Shuffle(len(keys), func(i, j int) { keys[i], keys[j] = keys[j], keys[i] })
		return keys
	}
	return []readKind{
		{name: "hit", isGet: true, keys: shuffled(d.plain), want: 1},
		{name: "miss", isGet: true, keys: shuffled(d.absent)},
		{name: "TTL", isGet: true, keys: shuffled(d.expiring), want: 1},
		{name: "prefix", keys: shuffled(d.prefixes), want: keysPerPrefix},
	}
}

// A writer overwrites random keys.
type writer struct {
	store store
	data  *dataset
}

// run writes until ctx is done, and returns the number of writes.
func (w *writer) run(ctx context.Context) (writes int, err error) {
	for ; ctx.Err() == nil; writes++ {
		keys, expires := w.data.plain, writes%2 == 1
		if expires {
			keys = w.data.expiring
		}
		err := w.store.set(ctx, keys[rand.N(len(keys))], w.data.value, expires)
		if err != nil && ctx.Err() == nil {
			return writes, err
		}
	}
	return writes, nil
}

// A sample is the result of one measurement.
type sample struct {
	mean, tail float64 // in ns
	writeRate  float64 // per second
}

// measure reads for the duration d to find the mean time, and then times single reads for as long again. The writer
// may be nil.
func measure(ctx context.Context, s store, w *writer, kind readKind, readers int, d time.Duration) (sample, error) {
	if err := ctx.Err(); err != nil {
		return sample{}, err
	}
	writing, stopWriting := context.WithCancel(ctx)
	defer stopWriting()
	var (
		background sync.WaitGroup
		writes     int
		writeErr   error
	)
	begin := time.Now()
	if w != nil {
		background.Go(func() { writes, writeErr = w.run(writing) })
	}
	all := make([]*reader, readers)
	for i := range all {
		all[i] = &reader{store: s, kind: kind, next: i * len(kind.keys) / readers}
	}
	elapsed := runFor(d, all, (*reader).countReads)
	runFor(d, all, (*reader).timeReads)
	stopWriting()
	background.Wait()
	total := time.Since(begin)

	var reads, wrong int
	var times []float64
	for _, r := range all {
		reads += r.counted
		wrong += r.wrong
		times = append(times, r.times...)
	}
	result := sample{mean: float64(elapsed) / float64(reads), tail: report.Quantile(times, 0.999), writeRate: float64(writes) / total.Seconds()}
	if wrong > 0 {
		return result, errors.Join(writeErr, fmt.Errorf("%d reads of the kind %q had a wrong result", wrong, kind.name))
	}
	return result, writeErr
}

// runFor makes each reader call batch until d has passed, and at least once. It returns the elapsed time.
func runFor(d time.Duration, all []*reader, batch func(*reader)) time.Duration {
	var running sync.WaitGroup
	begin := time.Now()
	for _, r := range all {
		running.Go(func() {
			batch(r)
			for time.Since(begin) < d {
				batch(r)
			}
		})
	}
	running.Wait()
	return time.Since(begin)
}

// batchSize is the number of reads between two checks of the time.
const batchSize = 1000

// A reader is the state of one reading goroutine.
type reader struct {
	store store
	kind  readKind
	next  int // index into kind.keys

	counted int       // the reads of countReads
	times   []float64 // of the reads of timeReads, in ns
	wrong   int

	_ [128]byte // keeps two readers out of one cache line
}

func (r *reader) read() {
	r.next++
	if r.next >= len(r.kind.keys) {
		r.next = 0
	}
	key := r.kind.keys[r.next]
	var found int
	if r.kind.isGet {
		found = r.store.get(key)
	} else {
		found = r.store.prefix(key)
	}
	if found != r.kind.want {
		r.wrong++
	}
}

func (r *reader) countReads() {
	for range batchSize {
		r.read()
	}
	r.counted += batchSize
}

func (r *reader) timeReads() {
	origin := time.Now()
	for range batchSize {
		before := time.Since(origin)
		r.read()
		took := time.Since(origin) - before
		r.times = append(r.times, float64(took))
	}
}

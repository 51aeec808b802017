package wan

import (
	"context"
	"fmt"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport"
)

const (
	sharedRTT      = 40 * time.Millisecond
	sharedRate     = 2_000_000 // bits per second in each direction
	sharedZoneSize = 4
	sharedRecord   = 10_000 // size of a key with its value, in bytes
	recordTime     = sharedRecord * 8 * time.Second / sharedRate

	steadyLoad     = 40               // percent of the line's rate
	eventStart     = 10 * time.Second // like all times in this case, measured from the first write
	sampleInterval = 100 * time.Millisecond
)

// The events of the shared case.
const (
	outage   = "outage"
	overload = "overload"
)

// A sharedCase is a cluster in two zones with one line between them. The nodes of the near zone
// take turns writing before, during, and after an event that leaves the far zone behind.
type sharedCase struct {
	event    string
	load     int           // during the event, in percent of the line's rate
	length   time.Duration // of the event
	duration time.Duration // of the whole run
}

func (o options) sharedCases() []sharedCase {
	if !o.runs("shared") {
		return nil
	}
	return []sharedCase{
		{outage, steadyLoad, 20 * time.Second, 120 * time.Second},
		{overload, 200, 30 * time.Second, 200 * time.Second},
	}
}

func (c sharedCase) String() string { return "shared, " + c.event }

func (c sharedCase) eventEnd() time.Duration { return eventStart + c.length }

func (c sharedCase) inEvent(at time.Duration) bool { return at >= eventStart && at < c.eventEnd() }

func (c sharedCase) isDown(at time.Duration) bool { return c.event == outage && c.inEvent(at) }

// schedule returns the time at which each record is due.
func (c sharedCase) schedule() (due []time.Duration) {
	for at := time.Duration(0); at < c.duration; {
		due = append(due, at)

		load := steadyLoad
		if c.inEvent(at) {
			load = c.load
		}
		at += recordTime * 100 / time.Duration(load)
	}
	return due
}

// A sample is the state of the far zone at one time.
type sample struct {
	staleness time.Duration // since the oldest record that some node lacks was due
	delivered int           // records that all nodes show
	sent      int64         // bytes sent to the zone so far
}

// A timeline has one sample for each sampleInterval, from time zero through the end of the run.
type timeline []sample

func (t timeline) at(d time.Duration) sample { return t[d/sampleInterval] }

// ideal returns the timeline of a queue that sends each record once, in order, at the line's rate.
func (c sharedCase) ideal() (t timeline) {
	due := c.schedule()
	arrives := make([]time.Duration, len(due))
	var idleAt time.Duration
	for i := range due {
		begin := max(idleAt, due[i])
		if c.isDown(begin) {
			begin = c.eventEnd()
		}
		idleAt = begin + recordTime
		arrives[i] = idleAt + sharedRTT/2
	}

	for at := time.Duration(0); at <= c.duration; at += sampleInterval {
		n, _ := slices.BinarySearch(arrives, at+1)
		s := sample{delivered: n, sent: int64(n) * sharedRecord}
		if n < len(due) {
			s.staleness = max(0, at-due[n])
		}
		t = append(t, s)
	}
	return t
}

func (c sharedCase) measure(ctx context.Context, seed int64) (sharedResult, error) {
	t, err := simulate(ctx, seed, c.run)
	if err != nil {
		return sharedResult{}, err
	}
	return sharedResult{
		Case: "shared", Event: c.event, Nodes: c.summarize(t), Ideal: c.summarize(c.ideal()), scenario: c,
	}, nil
}

// run returns the timeline of real nodes.
func (c sharedCase) run(ctx context.Context, w *world) (t timeline, err error) {
	farNames, err := startTwoZones(ctx, w)
	if err != nil {
		return nil, err
	}

	var sent atomic.Int64
	w.net.Tap(func(from, to string, _ transport.Channel, msg []byte) {
		if zoneOf(from) == "a" && zoneOf(to) == "b" {
			sent.Add(int64(len(msg)))
		}
	})

	var writers sync.WaitGroup
	defer writers.Wait()
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	due := c.schedule()
	for writer := range sharedZoneSize {
		writers.Go(func() {
			if err := writeTurns(ctx, w, writer, due); err != nil {
				cancel(err)
			}
		})
	}

	reader := zoneReader{nodes: w.nodes[sharedZoneSize:], due: due}
	for at := time.Duration(0); at <= c.duration; at += sampleInterval {
		if c.event == outage {
			switch at {
			case eventStart:
				w.net.Partition(farNames)
			case c.eventEnd():
				w.net.Heal()
			}
		}

		s := reader.read(at)
		s.sent = sent.Load()
		t = append(t, s)

		if sleep(ctx, sampleInterval) != nil {
			return nil, context.Cause(ctx)
		}
	}
	return t, nil
}

// startTwoZones starts the near zone, a, and then the far zone, b, and lets them settle. It returns
// the names of the far nodes.
func startTwoZones(ctx context.Context, w *world) ([]string, error) {
	var near, far []string
	for i := range sharedZoneSize {
		near = append(near, fmt.Sprint("a", i))
		far = append(far, fmt.Sprint("b", i))
	}

	delay := path{minRTT: sharedRTT, maxRTT: sharedRTT}.faults()
	for _, a := range near {
		for _, b := range far {
			w.net.SetLink(a, b, delay)
			w.net.SetLink(b, a, delay)
		}
	}
	w.net.SetSharedBandwidth(far, sharedRate)

	for _, name := range slices.Concat(near, far) {
		if _, err := w.start(ctx, name, zoneOf(name)); err != nil {
			return nil, err
		}
	}
	return far, sleep(ctx, settleTime)
}

func sharedValue(i int) string { return value(i, sharedRecord-keySize) }

// writeTurns writes one node's share of the records. If flow control delays it, it skips none.
func writeTurns(ctx context.Context, w *world, writer int, due []time.Duration) error {
	began := time.Now()
	for i := writer; i < len(due); i += sharedZoneSize {
		if err := sleep(ctx, due[i]-time.Since(began)); err != nil {
			return err
		}
		if err := w.set(ctx, writer, key(i), sharedValue(i)); err != nil {
			return err
		}
	}
	return nil
}

// A zoneReader follows the progress of a zone by reading values from its nodes.
type zoneReader struct {
	nodes []*node
	due   []time.Duration
	shown [sharedZoneSize]int // by writer, the number of consecutive records that all nodes show
}

// read returns the zone's staleness and its number of records.
func (r *zoneReader) read(at time.Duration) (s sample) {
	oldest := math.MaxInt
	for writer := range r.shown {
		next := r.shown[writer]*sharedZoneSize + writer
		for r.allShow(next) {
			r.shown[writer]++
			next += sharedZoneSize
		}
		oldest = min(oldest, next)
		s.delivered += r.shown[writer]
	}

	if oldest < len(r.due) {
		s.staleness = max(0, at-r.due[oldest])
	}
	return s
}

func (r *zoneReader) allShow(record int) bool {
	for _, n := range r.nodes {
		if got, ok := n.data.Get(key(record)); !ok || got != sharedValue(record) {
			return false
		}
	}
	return true
}

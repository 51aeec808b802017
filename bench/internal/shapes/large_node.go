package shapes

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/bench/internal/cluster"
	"github.com/insecure-scuttlebutt/scuttlebutt/bench/internal/pace"
	"github.com/insecure-scuttlebutt/scuttlebutt/bench/internal/report"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

const (
	// importBatch is the number of keys per edit with which the sender loads its data, as in kv
	// import.
	importBatch = 1000
	// writeInterval is the time between the sender's timed writes.
	writeInterval = 10 * time.Millisecond
	// counterKey is the key of those writes. Its value is their number so far.
	counterKey = "writes"
	// arrivalTimeout limits the wait for the last of them.
	arrivalTimeout = time.Minute
)

// An action is what a largeStep does.
type action string

const (
	startNode   action = "start" // start a node, and wait until it is synced
	loadKeys    action = "load"  // write Keys keys
	beginWrites action = "begin" // begin the timed writes
	endWrites   action = "end"   // end them, and return their latencies
	checkKeys   action = "check" // check that the node has Keys keys, and the effect of Writes timed writes
)

// A largeStep is a request to the node of a worker process, in the run with separate processes.
type largeStep struct {
	Action          action
	Name, Dir, Bind string
	Seeds           []string
	Keys, Writes    int
}

// A largeReply is the result of a largeStep.
type largeReply struct {
	Addr      string        // of the node
	Loaded    int           // after startNode, the number of keys that the node had before it waited to be synced
	LoadTime  time.Duration // after startNode, how long it took to show those keys
	Latencies []float64     // after endWrites, in milliseconds
	PeakBytes float64       // the process's peak resident memory so far, or 0 if it is unknown
}

// A largeNode is the state of a worker process in the run with separate processes.
type largeNode struct {
	node    *gossip.Node
	data    plainMap
	counter model.Map[int]

	stopWrites chan time.Time // receives the end of the timed writes; nil while there are none
	written    chan error     // receives their outcome
	latencies  []float64
}

// do performs a step.
func (l *largeNode) do(ctx context.Context, step largeStep) (reply largeReply, err error) {
	switch step.Action {
	case startNode:
		reply, err = l.start(ctx, step)
	case loadKeys:
		err = l.load(ctx, step.Keys)
	case beginWrites:
		l.beginWrites(ctx)
	case endWrites:
		err = l.endWrites()
		reply.Latencies = l.latencies
	case checkKeys:
		err = l.check(ctx, step.Keys, step.Writes)
	}
	if err != nil {
		return reply, err
	}

	reply.Addr = l.node.Status().Addr
	reply.PeakBytes = peakMemory()
	return reply, nil
}

func (l *largeNode) start(ctx context.Context, step largeStep) (reply largeReply, err error) {
	began := time.Now()
	l.node, err = gossip.Start(ctx, gossip.Config{Name: step.Name, Bind: step.Bind, Join: step.Seeds, Dir: step.Dir})
	if err != nil {
		return reply, err
	}
	if err := errors.Join(l.node.Attach(space, &l.data.m), l.node.Attach("counter", &l.counter)); err != nil {
		return reply, err
	}

	reply.Loaded = l.data.m.Len()
	reply.LoadTime = time.Since(began)
	return reply, l.node.Synced(ctx)
}

func (l *largeNode) load(ctx context.Context, keys int) error {
	for first := 0; first < keys; first += importBatch {
		if err := l.data.put(ctx, plainLayout.records(first, min(first+importBatch, keys))); err != nil {
			return err
		}
	}
	return nil
}

// check generates each record again, because keeping them would add to the peak memory.
func (l *largeNode) check(ctx context.Context, keys, writes int) error {
	if got := l.data.m.Len(); got != keys {
		return fmt.Errorf("the node has %d keys, want %d", got, keys)
	}
	for i := range keys {
		if !l.data.has(plainLayout.record(i)) {
			return fmt.Errorf("record %d is missing or wrong", i)
		}
	}

	err := cluster.Await(ctx, arrivalTimeout, func() bool {
		got, _ := l.counter.Get(counterKey)
		return got == writes
	})
	if err != nil {
		return fmt.Errorf("waiting for the sender's last write: %w", err)
	}
	return nil
}

func (l *largeNode) beginWrites(ctx context.Context) {
	l.stopWrites = make(chan time.Time, 1)
	l.written = make(chan error, 1)
	l.latencies = nil
	go func() { l.written <- l.writeOnSchedule(ctx) }()
}

// writeOnSchedule makes the first write, and all later ones that are due before the end. It times
// each write from when it was due until it returns, so a stall counts for all writes that it
// delays.
func (l *largeNode) writeOnSchedule(ctx context.Context) error {
	count, _ := l.counter.Get(counterKey)
	var end time.Time
	for due := time.Now(); end.IsZero() || due.Before(end); due = due.Add(writeInterval) {
		if err := pace.Until(ctx, due); err != nil {
			return err
		}
		count++
		if err := l.counter.Set(ctx, counterKey, count); err != nil {
			return err
		}
		l.latencies = append(l.latencies, report.Milliseconds(time.Since(due)))

		select {
		case end = <-l.stopWrites:
		default:
		}
	}
	return nil
}

func (l *largeNode) endWrites() error {
	l.stopWrites <- time.Now()
	err := <-l.written
	l.stopWrites = nil
	return err
}

// close stops the node, if there is one. The context of the steps must be done.
func (l *largeNode) close() error {
	if l.stopWrites != nil {
		_ = l.endWrites() // fails because the context is done
	}
	if l.node == nil {
		return nil
	}
	return cluster.Discard(l.node)
}

// peakMemory returns the peak resident memory of this process in bytes. It returns 0 except on
// Linux.
func peakMemory() float64 {
	status, err := os.ReadFile("/proc/self/status")
	if err != nil {
		return 0
	}

	_, rest, _ := strings.Cut(string(status), "VmHWM:")
	var kibibytes float64
	if _, err := fmt.Sscan(rest, &kibibytes); err != nil {
		return 0
	}
	return 1024 * kibibytes
}

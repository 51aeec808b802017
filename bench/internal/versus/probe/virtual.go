package probe

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"runtime"
	"testing"
	"testing/synctest"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/memnet"
)

// Period is the virtual time for which a workload is busy, and then idle.
const Period = 20 * time.Minute

const (
	workloadNodes = 5
	warmUp        = 2 * time.Minute

	// stagger is the time between the starts of two nodes. It spreads their timers over the default
	// report interval. Nodes that start together collect together, which hides the cost of
	// differences between them.
	stagger = 10*time.Second/workloadNodes + 37*time.Millisecond
)

// workloadCase returns the case that measures a workload while it is busy and while it is idle.
func workloadCase(name string, newWorkload func(n int) workload) Case {
	busy := name + "/busy"
	idle := name + "/idle"
	return Case{name, []string{busy, idle}, func(s *session) (err error) {
		// One thread keeps the scheduler's spinning out of the CPU time. It also avoids a crash of
		// the race detector (https://go.dev/issue/78156).
		defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))

		// Only package synctest offers virtual time. Nothing is reported to its testing.T.
		synctest.Test(new(testing.T), func(*testing.T) {
			s.results[busy], s.results[idle], err = newWorkload(s.n).run()
		})
		if err != nil {
			clear(s.results)
		}
		return err
	}}
}

// run measures the workload in a new cluster, and checks the data. It needs virtual time.
func (w workload) run() (busy, idle Result, err error) {
	if w.newStore == nil {
		return nil, nil, errUnsupported
	}

	// The ledger comes before the baseline, so that it does not count as the nodes' memory.
	data := newLedger(w.keys)
	dice := rand.New(rand.NewPCG(1, 2))
	network := memnet.New(memnet.Config{Faults: memnet.Faults{MinDelay: time.Millisecond}})
	m := meter{network: network, baseline: liveHeap()}

	for i := range workloadNodes {
		node, startErr := startVirtual(network, nodeName(i))
		if startErr != nil {
			return nil, nil, startErr
		}
		defer func() { err = errors.Join(err, node.Close()) }()

		s := w.newStore()
		if err := node.Attach(space, s.handle); err != nil {
			return nil, nil, err
		}
		data.stores = append(data.stores, s)
		time.Sleep(stagger)
	}

	if err := w.fill(data, dice); err != nil {
		return nil, nil, fmt.Errorf("filling: %w", err)
	}
	time.Sleep(time.Until(time.Now().Add(warmUp).Truncate(time.Second))) // see ledger.put
	if err := data.check(); err != nil {
		return nil, nil, fmt.Errorf("after the warm-up: %w", err)
	}

	// No time passes between the periods, so work that a release postpones is still counted.
	busy, err = m.measure(w.steps, func(i int) error { return w.step(data, dice, i) })
	if err != nil {
		return nil, nil, err
	}
	idle, err = m.measure(0, nil)
	if err != nil {
		return nil, nil, err
	}
	return busy, idle, data.check()
}

// startVirtual starts a node with the default configuration on an in-memory network.
func startVirtual(network *memnet.Network, name string) (*gossip.Node, error) {
	endpoint, err := network.Join(name)
	if err != nil {
		return nil, err
	}
	return gossip.Start(ctx, gossip.Config{Name: name, Transport: endpoint})
}

// A meter measures a cluster from outside, because a node's own statistics differ between releases.
type meter struct {
	network  *memnet.Network
	baseline float64 // the live heap without the cluster
}

// measure spreads calls of step evenly over one [Period], and returns the total costs.
func (m meter) measure(steps int, step func(i int) error) (Result, error) {
	runtime.GC()
	began := time.Now()
	sent := m.network.Counters().SentBytes
	cpu := cpuTime()

	for i := range steps {
		due := Period / time.Duration(steps) * time.Duration(i)
		time.Sleep(due - time.Since(began))
		if err := step(i); err != nil {
			return nil, fmt.Errorf("step %d: %w", i, err)
		}
	}
	if elapsed := time.Since(began); elapsed > Period {
		return nil, fmt.Errorf("the nodes needed %v for the load of %v", elapsed, Period)
	}
	time.Sleep(Period - time.Since(began))
	synctest.Wait()

	// Measuring the heap takes CPU time, so it comes last.
	r := Result{Sent: float64(m.network.Counters().SentBytes - sent)}
	if used := cpuTime() - cpu; used > 0 {
		r[CPU] = float64(used)
	}
	r[Heap] = liveHeap() - m.baseline
	return r, nil
}

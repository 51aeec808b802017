package wan

import (
	"context"
	"errors"
	"fmt"
	"os"
	"runtime"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/bench/internal/cluster"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
)

// The kinds of absence.
const (
	partitioned = "partition"
	restarted   = "restart"
	longGone    = "long"
	neverJoined = "new" // the full fetch, with which the others are compared
)

var allAbsences = []string{partitioned, restarted, longGone}

const (
	ageTime      = time.Minute // for which the cluster rests with the shared records
	shortAbsence = 30 * time.Second
	longAbsence  = 15 * time.Minute // enough to collect every tombstone

	stayingNodes  = 2
	writesPerTurn = 100 // the staying nodes take turns writing
)

// An absence is one run in which the remote node misses a difference, and then returns.
type absence struct {
	kind string
	path path
	diff *difference

	world   *world
	dir     string // the remote node's store; empty unless it restarts
	staying []*node
	remote  *node // nil while it is not running
}

// A returnCost is the cost of the remote node's return, for all nodes together.
type returnCost struct {
	took       time.Duration // virtual
	bytes      uint64
	cpuSeconds float64
}

// measureAbsence runs an absence in a new cluster.
func measureAbsence(ctx context.Context, kind string, p path, d *difference, seed int64) (cost returnCost, err error) {
	a := &absence{kind: kind, path: p, diff: d}
	if kind == restarted {
		if a.dir, err = os.MkdirTemp("", "bench-reconcile-"); err != nil {
			return cost, fmt.Errorf("creating a store: %w", err)
		}
		defer func() { err = errors.Join(err, os.RemoveAll(a.dir)) }()
	}

	return simulate(ctx, seed, func(ctx context.Context, w *world) (returnCost, error) {
		a.world = w
		if err := a.share(ctx); err != nil {
			return returnCost{}, fmt.Errorf("sharing the keys: %w", err)
		}
		if err := a.diverge(ctx); err != nil {
			return returnCost{}, fmt.Errorf("writing the difference: %w", err)
		}
		return a.reconcile(ctx)
	})
}

// share starts the nodes, and gives all of them the shared records.
func (a *absence) share(ctx context.Context) (err error) {
	if a.staying, err = a.world.startLocal(ctx, stayingNodes, a.path); err != nil {
		return err
	}
	if a.kind == neverJoined {
		return nil
	}

	if err := a.startRemote(ctx); err != nil {
		return err
	}
	if err := a.write(ctx, a.diff.shared); err != nil {
		return err
	}
	if err := a.await(ctx, func() bool { return a.remote.data.Len() == len(a.diff.shared) }); err != nil {
		return err
	}
	return sleep(ctx, ageTime)
}

func (a *absence) startRemote(ctx context.Context) (err error) {
	cfg := gossip.Config{Name: remote}
	if a.dir != "" {
		cfg.Dir = a.dir
		cfg.Sync = gossip.SyncNever
	}
	a.remote, err = a.world.start(ctx, cfg)
	return err
}

func (a *absence) write(ctx context.Context, changes []change) error {
	for i, c := range changes {
		if err := c.applyTo(ctx, a.staying[i/writesPerTurn%stayingNodes]); err != nil {
			return err
		}
	}
	return nil
}

// diverge takes the remote node away, writes the difference, and waits until the absence is over.
func (a *absence) diverge(ctx context.Context) error {
	switch a.kind {
	case partitioned, longGone:
		a.world.net.Partition([]string{remote})
	case restarted:
		if err := a.world.stop(a.remote); err != nil {
			return err
		}
		a.remote = nil
	}

	if err := sleep(ctx, settleTime); err != nil {
		return err
	}
	if err := a.write(ctx, a.diff.missed); err != nil {
		return err
	}
	if a.kind == longGone { // otherwise, the tombstones would stay for 30 days
		if err := a.retireRemote(ctx); err != nil {
			return err
		}
	}

	// The random part keeps the return from always meeting the nodes' timers in the same phase.
	length := shortAbsence
	if a.kind == longGone {
		length = longAbsence
	}
	length += time.Duration(a.world.seeds.Int64N(int64(shortAbsence)))
	if err := sleep(ctx, length); err != nil {
		return err
	}

	for _, n := range a.staying {
		for _, s := range n.Status().Spaces {
			if a.kind == longGone && s.Tombstones > 0 {
				return fmt.Errorf("a node still has %d tombstones after %v", s.Tombstones, length)
			}
		}
	}
	return nil
}

// retireRemote retires the remote node, once the others have declared it failed.
func (a *absence) retireRemote(ctx context.Context) error {
	if err := sleep(ctx, shortAbsence); err != nil {
		return err
	}
	return a.staying[0].Retire(ctx, remote)
}

// reconcile brings the remote node back, and measures the cost.
func (a *absence) reconcile(ctx context.Context) (cost returnCost, err error) {
	net := a.world.net
	began := time.Now()
	sent := net.Counters().SentBytes
	if a.remote == nil {
		if err := a.startRemote(ctx); err != nil {
			return cost, err
		}
	}

	// No virtual time has passed, so no message has arrived. The CPU time thus leaves out only the
	// node's startup, and the collection of earlier garbage.
	runtime.GC()
	cpu := cluster.CPUSeconds()
	net.Heal()
	if err := a.awaitLastChanges(ctx); err != nil {
		return cost, err
	}
	cost.cpuSeconds = cluster.CPUSeconds() - cpu
	cost.took = time.Since(began)

	// No virtual time passes during this check, so it confirms that cost.took was long enough.
	if err := a.diff.verify(a.remote); err != nil {
		return cost, err
	}

	// Count the duplicates and acknowledgments that are still to come.
	if err := sleep(ctx, time.Second+2*a.path.rtt); err != nil {
		return cost, err
	}
	cost.bytes = net.Counters().SentBytes - sent
	return cost, a.diff.verify(a.staying...)
}

// awaitLastChanges waits until the remote node has the right number of records, and shows the
// changes from each writer's last turn. Polling all changes would add to the CPU time.
func (a *absence) awaitLastChanges(ctx context.Context) error {
	missed := a.diff.missed
	last := missed[max(0, len(missed)-2*stayingNodes*writesPerTurn):]
	return a.await(ctx, func() bool {
		for len(last) > 0 && last[0].isShownBy(a.remote) {
			last = last[1:]
		}
		return len(last) == 0 && a.remote.data.Len() == a.diff.live
	})
}

// await polls until ok returns true, with a precision of a millisecond or 1%. It gives up once the
// path could have carried all records many times.
func (a *absence) await(ctx context.Context, ok func() bool) error {
	bits := 8 * cluster.RawSize * int64(len(a.diff.final))
	limit := time.Hour + 10*time.Duration(bits/a.path.rate)*time.Second

	for began := time.Now(); !ok(); {
		if time.Since(began) > limit {
			return a.timeoutError(limit)
		}
		if err := sleep(ctx, max(time.Millisecond, time.Since(began)/100)); err != nil {
			return err
		}
	}
	return nil
}

// timeoutError returns the error for a run that has not converged within limit.
func (a *absence) timeoutError(limit time.Duration) error {
	err := fmt.Errorf("the remote node has not converged after %v of virtual time", limit)
	if rtt := a.path.rtt; rtt > maxReliableRTT {
		return fmt.Errorf("%w; -rtt: %v exceeds the nodes' timeout for an exchange, so use at most %v", err, rtt, maxReliableRTT)
	}
	return err
}

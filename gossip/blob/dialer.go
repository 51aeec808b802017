package blob

import (
	"context"
	"errors"
	"maps"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
)

// dialTimeout is how long a dial may take while other stores could do the work. It is longer for a store
// whose earlier dials were slow.
const dialTimeout = 500 * time.Millisecond

// slowDial is the dial time above which a store counts as slow. Even an intercontinental dial is faster.
const slowDial = 3 * dialTimeout

// stuckPeriod is how long a store that has stopped making progress is used only as a last resort.
const stuckPeriod = time.Minute

// errSilent means that a store does not answer dials promptly, as if it is frozen or behind a NAT.
var errSilent = errors.New("the node does not answer")

// A dialer opens calls to other stores. It remembers which ones are silent, and dials those only in the
// background, so that they delay no request.
type dialer struct {
	node   *gossip.Node
	life   *lifetime
	stores func() []string

	mu     sync.Mutex
	routes map[string]route
}

// A route is the result of the dials to one node.
type route struct {
	took   time.Duration // by the last dial that was answered
	silent bool          // a probe has gone unanswered, and no later one has been answered
	probe  chan struct{} // closed when the background dial ends; nil if there is none
	since  time.Time     // when the wait for that dial began

	stuckAt time.Time // when the store was last stuck, or zero if it has taken a copy since
}

func (r route) timeout() time.Duration { return min(dialTimeout+3*r.took, stallTimeout) }

// dial opens a call, or returns errSilent. If patient is set, it waits up to stallTimeout for a node that
// is not known to be silent. The caller must be an operation of d.life.
func (d *dialer) dial(ctx context.Context, node string, patient bool) (net.Conn, error) {
	r, err := d.awaitProbe(ctx, node, patient)
	if err != nil {
		return nil, err
	}
	timeout, began := r.timeout(), time.Now()
	if patient {
		timeout = stallTimeout
	}
	conn, err := d.attempt(ctx, node, timeout)
	if errors.Is(err, errSilent) {
		stores := d.stores()
		d.mu.Lock()
		defer d.mu.Unlock()
		d.startProbe(node, began)
		for _, other := range stores { // several silent stores then cost one more timeout, not one each
			if _, known := d.routes[other]; !known {
				d.startProbe(other, time.Now())
			}
		}
	}
	return conn, err
}

// awaitProbe returns the route to a node, unless a probe shows that the node is silent.
func (d *dialer) awaitProbe(ctx context.Context, node string, patient bool) (route, error) {
	d.mu.Lock()
	if d.routes[node].silent {
		d.startProbe(node, time.Now())
	}
	r := d.routes[node]
	d.mu.Unlock()
	if r.probe == nil {
		return r, nil
	}
	wait := r.timeout()
	switch {
	case r.silent && !patient:
		return r, errSilent
	case !r.silent && patient:
		wait = stallTimeout
	}
	select {
	case <-r.probe:
	case <-time.After(time.Until(r.since.Add(wait))):
		return r, errSilent
	case <-ctx.Done():
		return r, context.Cause(ctx)
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	r = d.routes[node]
	if r.silent {
		return r, errSilent
	}
	return r, nil
}

// startProbe dials a node in the background, unless a probe is in flight. The caller holds d.mu.
func (d *dialer) startProbe(node string, since time.Time) {
	r := d.routes[node]
	if r.probe != nil {
		return
	}
	r.probe, r.since = make(chan struct{}), since
	d.routes[node] = r
	d.life.running.Go(func() {
		if conn, err := d.attempt(d.life.ctx, node, stallTimeout); err == nil {
			_ = conn.Close() // it has carried nothing
		}
		d.update(node, func(r *route) {
			close(r.probe)
			r.probe = nil
		})
	})
}

// attempt dials once, and records the result.
func (d *dialer) attempt(ctx context.Context, node string, timeout time.Duration) (net.Conn, error) {
	began := time.Now()
	limited, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	conn, err := d.node.Dial(limited, node, service)
	took := time.Since(began)
	refusedPromptly := err != nil && took < dialTimeout && ctx.Err() == nil
	switch {
	case err == nil || refusedPromptly: // a prompt refusal delays nobody
		d.update(node, func(r *route) { r.took, r.silent = took, false })
	case ctx.Err() == nil:
		d.update(node, func(r *route) { r.silent = r.silent || timeout == stallTimeout })
		return nil, errSilent
	}
	return conn, err
}

func (d *dialer) update(node string, f func(*route)) {
	d.mu.Lock()
	defer d.mu.Unlock()
	r := d.routes[node]
	f(&r)
	d.routes[node] = r
}

// isSlow reports whether the last answered dial to a node took longer than slowDial. If so, it dials again
// in the background, to notice a recovery. The caller must be an operation of d.life.
func (d *dialer) isSlow(node string) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	slow := d.routes[node].took > slowDial
	if slow {
		d.startProbe(node, time.Now())
	}
	return slow
}

// isStuck reports whether a store has recently stopped making progress on a request.
func (d *dialer) isStuck(node string) bool {
	return d.wasStuckSince(node, time.Now().Add(-stuckPeriod))
}

func (d *dialer) wasStuckSince(node string, t time.Time) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.routes[node].stuckAt.After(t)
}

func (d *dialer) setStuck(node string, stuck bool) {
	var at time.Time
	if stuck {
		at = time.Now()
	}
	d.update(node, func(r *route) { r.stuckAt = at })
}

// check returns nil if a node answers promptly.
func (d *dialer) check(ctx context.Context, node string) error {
	conn, err := d.dial(ctx, node, false)
	if err == nil {
		_ = conn.Close() // it has carried nothing
	}
	return err
}

// prune forgets the routes to nodes that no longer have a store.
func (d *dialer) prune() {
	stores := d.stores()
	d.mu.Lock()
	defer d.mu.Unlock()
	maps.DeleteFunc(d.routes, func(node string, r route) bool { return r.probe == nil && !slices.Contains(stores, node) })
}

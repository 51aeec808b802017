//go:build long

package random

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/blob"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/group"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
)

func (r *groupRun) start(h *groupHost) {
	r.report.tracef("start %s", h.name)
	r.driver.sleep(time.Millisecond)
	r.net.SetBandwidth(h.name, r.path.bitsPerSecond)
	endpoint, err := r.net.Join(h.name)
	fixture.Must(r.t, err)
	dir := filepath.Join(r.dir, h.name)
	h.node, err = gossip.Start(r.driver.ctx, gossip.Config{Name: h.name, Transport: endpoint, Dir: filepath.Join(dir, "node"), Sync: gossip.SyncNever})
	fixture.Must(r.t, err)
	h.own, h.copies = new(groupCopy), map[*groupOracle]*groupCopy{}
	fixture.Must(r.t, h.own.attachTo(h.node))
	if r.driver.block(20*time.Second, h.node.Synced) != nil { // it can be waiting for a member that is cut off
		r.heal()
	}
	var store *blob.Store
	fixture.Must(r.t, r.driver.block(15*time.Minute, func(ctx context.Context) (err error) {
		if h.host, err = group.Open(ctx, h.node, filepath.Join(dir, "groups")); err == nil {
			store, err = blob.Open(ctx, h.node, blob.Config{Dir: filepath.Join(dir, "blobs")})
		}
		return err
	}))
	h.store = store
}

func (r *groupRun) crash(h *groupHost) {
	r.report.tracef("%s crashes", h.name)
	node := h.node
	h.node, h.copies = nil, nil
	fixture.Must(r.t, r.driver.block(time.Minute, func(context.Context) error { return fixture.Crash(node) }))
}

// stop begins an orderly stop as the manual describes it: Drain, and then one call, each with its own deadline.
func (r *groupRun) stop(h *groupHost) {
	name, call, done := "Leave", h.node.Leave, r.afterLeave
	switch r.dice.IntN(5) {
	case 0:
		name, call = "Host.Close and Leave", func(ctx context.Context) error { return errors.Join(h.host.Close(), h.node.Leave(ctx)) }
	case 1, 2:
		name, call, done = "Decommission", h.node.Decommission, r.afterDecommission
	}
	timeout := oneOf(r.dice, r.dice.upTo(time.Second), 10*time.Second, 30*time.Second)
	r.report.tracef("%s stops with %s within %v", h.name, name, timeout)
	for g := range h.copies {
		g.hadDeparture = true
	}
	if h.stopping, h.last = true, false; r.staying() == nil {
		for _, h := range r.up() {
			h.last = true
		}
	}
	r.driver.spawn(5*time.Second, h.node.Drain, func(error) { // a failed Drain does not prevent the stop
		r.driver.spawn(timeout, call, func(err error) {
			r.report.tracef("%s of %s returns %v", name, h.name, err)
			done(h, err)
			h.stopping = false
			r.afterStops()
		})
	})
}

// afterStops runs checks once no node is stopping, because a loss can be visible before Leave reports it.
func (r *groupRun) afterStops(checks ...func()) {
	if r.checks = append(r.checks, checks...); len(r.staying()) == len(r.up()) {
		for _, check := range r.checks {
			check()
		}
		r.checks = nil
	}
}

func (r *groupRun) afterLeave(h *groupHost, err error) {
	switch {
	case errors.Is(err, gossip.ErrNotHandedOver) || h.last:
		for g, c := range h.copies {
			if !g.stored {
				g.excuse(c, r.stayingCopies(g))
				g.lostCopies = append(g.lostCopies, h.name)
			}
		}
	case err == nil:
		r.checkBlobHandoff(h, false)
	case !errors.Is(err, context.DeadlineExceeded):
		r.report.fail(callFailed, "Leave of %s: %v", h.name, err)
	}
	h.node, h.copies = nil, nil
}

// afterDecommission replaces the machine with an empty one, or checks that the node still works.
func (r *groupRun) afterDecommission(h *groupHost, err error) {
	// A node that keeps running can give the same advice about another node.
	isUnannounced := err != nil && h.node.Err() != nil && strings.Contains(err.Error(), "call Retire")
	if isUnannounced {
		r.unannounced = append(r.unannounced, h.name)
	}
	if err == nil || isUnannounced { // all data must be safe either way
		r.checkBlobHandoff(h, true)
		fixture.Must(r.t, os.RemoveAll(filepath.Join(r.dir, h.name)))
		*h = groupHost{name: h.name + oneOf(r.dice, "", "r")}
		return
	}
	if !errors.Is(err, gossip.ErrNotHandedOver) || h.node.Err() != nil {
		r.report.fail(nodeStopped, "Decommission of %s returned %q, and Err returns %v", h.name, err, h.node.Err())
	}
	r.write(h, r.parent, h.own)
	for _, g := range r.groups {
		if c := h.copies[g]; c != nil && !c.leaving {
			r.write(h, g, c)
		}
	}
}

// stayingCopies returns the running copies of a group that are not being handed off.
func (r *groupRun) stayingCopies(g *groupOracle) (copies []*groupCopy) {
	for _, h := range r.staying() {
		if c := h.copies[g]; c != nil && !c.leaving {
			copies = append(copies, c)
		}
	}
	return copies
}

// forgetUnannounced follows the advice of Decommission for the nodes that have not been replaced under their names.
func (r *groupRun) forgetUnannounced() {
	for _, name := range r.unannounced {
		if slices.ContainsFunc(r.hosts, func(h *groupHost) bool { return h.name == name }) {
			continue
		}
		r.retire(name)
		for _, g := range r.groups {
			fixture.Must(r.t, r.driver.block(time.Minute, func(ctx context.Context) error { return r.hosts[0].host.Forget(ctx, g.name, name) }))
		}
	}
	r.unannounced = nil
}

// retire calls Retire on the first node that knows the name. A new machine may not know it yet.
func (r *groupRun) retire(name string) {
	for _, h := range r.hosts {
		err := r.driver.block(time.Minute, func(ctx context.Context) error { return h.node.Retire(ctx, name) })
		r.report.tracef("%s retires %s: %v", h.name, name, err)
		if !errors.Is(err, gossip.ErrUnknownNode) {
			fixture.Must(r.t, err)
			return
		}
	}
}

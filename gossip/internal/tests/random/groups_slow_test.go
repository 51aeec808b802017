//go:build long

package random

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
)

// This file has the slow profile of TestRandomGroups.

// The sizes of values and blobs in a slow run, in bytes.
const (
	slowValue = 20_000
	slowBlob  = 600_000
)

func (r *groupRun) isSlow() bool { return r.path.bitsPerSecond > 0 }

// limit returns the deadline of a call that may wait for a transfer.
func (r *groupRun) limit(usual time.Duration) time.Duration {
	if r.isSlow() {
		return slowTimeout
	}
	return usual
}

// pad returns s, repeated to about the given size in a slow run.
func (r *groupRun) pad(s string, size int) string {
	if r.isSlow() {
		return strings.Repeat(s, size/len(s))
	}
	return s
}

// isCalm reports whether all machines are connected and staying, and no copy is being handed off.
func (r *groupRun) isCalm() bool {
	for _, h := range r.hosts {
		for _, c := range h.copies {
			if c.leaving {
				return false
			}
		}
	}
	return !r.split && len(r.staying()) == len(r.hosts)
}

// replace makes a successor join the groups of h, and h leave while the successor is still fetching and writing.
// No fault interferes, so Leave must succeed, and the others must have the keys at that moment.
func (r *groupRun) replace(h *groupHost) {
	successor := oneOf(r.dice, filter(r.hosts, func(other *groupHost) bool { return other != h })...)
	for _, g := range r.groups {
		if h.copies[g] == nil {
			r.join(h, g)
		}
		r.write(h, g, h.copies[g])
	}
	for _, g := range r.groups {
		if successor.copies[g] == nil {
			r.join(successor, g)
		}
	}
	had := map[*groupOracle]map[string]string{}
	for g, c := range h.copies {
		had[g] = maps.Collect(c.data.All())
		g.hadDeparture = true
	}
	r.report.tracef("%s leaves, and %s succeeds it", h.name, successor.name)
	h.stopping = true
	h.last = false
	r.driver.spawn(slowTimeout, h.node.Leave, func(err error) {
		r.report.tracef("Leave of %s returns %v", h.name, err)
		if err != nil {
			r.report.fail(falseLoss, "Leave of %s: %v", h.name, err)
		}
		for g, keys := range had {
			for key := range keys {
				if err == nil && !g.stored && g.requires(key) && !anyShows(key, r.stayingCopies(g)...) {
					r.report.fail(falseLeave, "%s had %s, and no other copy has", h.name, key)
				}
			}
		}
		r.afterLeave(h, err)
		h.stopping = false
	})
	for h.stopping {
		g := oneOf(r.dice, r.groups...)
		r.write(successor, g, successor.copies[g])
		r.driver.sleep(20 * time.Second)
	}
}

// acceptLosses applies the documented remedy for copies whose only source was lost during the transfer.
func (r *groupRun) acceptLosses() {
	for _, g := range filter(r.groups, func(g *groupOracle) bool { return g.mayLackHolder }) {
		if !slices.ContainsFunc(r.stayingCopies(g), func(c *groupCopy) bool { return !c.Status().Synced }) {
			continue
		}
		for _, name := range g.lostCopies {
			err := r.driver.block(slowTimeout, func(ctx context.Context) error { return r.hosts[0].host.Forget(ctx, g.name, name) })
			r.report.tracef("%s forgets %s in %s: %v", r.hosts[0].name, name, g.name, err)
			if err != nil && !errors.Is(err, gossip.ErrAlive) { // the node may have joined again
				r.report.fail(callFailed, "Forget of %s in %s: %v", name, g.name, err)
			}
		}
	}
}

// awaitTransfers waits until each copy's writes have reached the others, and each blob has its copies.
func (r *groupRun) awaitTransfers() {
	var nodes []*gossip.Node
	for _, h := range r.hosts {
		nodes = append(nodes, h.node)
		for _, c := range h.copies {
			nodes = append(nodes, c.Node)
		}
	}
	isBehind := func(n *gossip.Node) bool {
		s := n.Status()
		return !s.Synced || !s.Clean || s.Pending > 0
	}
	isShort := func(b *pinnedBlob) bool { return len(r.holders(b)) < b.pin.Copies }
	for deadline := time.Now().Add(slowTimeout); time.Now().Before(deadline); r.driver.sleep(10 * time.Second) {
		if !slices.ContainsFunc(nodes, isBehind) && !slices.ContainsFunc(r.blobs, isShort) {
			return
		}
	}
}

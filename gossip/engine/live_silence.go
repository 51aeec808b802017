package engine

import (
	"slices"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine/internal/links"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine/internal/state"
)

// A host that loses power or freezes closes no connections, so its links stay up until membership
// declares it failed. Meanwhile, the nodes behind it in a broadcast tree get updates only from
// exchanges, and from each other.
//
// An update that bypasses its source proves little. It may still be in flight, or its writer may be
// slow, and GRAFTs would then add to the load that made it late. So the node probes the source. If
// that peer sends nothing at all in time, the node replaces it in all trees, as if the link had
// broken. The rule reads no timestamps, so it does not depend on the clocks of other nodes.
//
// A probe has no timer: the next message or tick ends it. Nor does it bring a round forward,
// because more rounds would add to the load on a slow writer.

// These times apply however short the round trips are.
const (
	// minQuiet is how long a source must have sent nothing before it is probed.
	minQuiet = 20 * time.Millisecond
	// minSilence is how long a source may take to answer a probe.
	minSilence = 250 * time.Millisecond
)

// silentSources decides which sources to probe, and which have gone silent. Its methods take the
// current delay of answers to this node, so an overloaded node probes less and waits longer.
type silentSources struct {
	probes []sourceProbe // the unanswered probes, at most one for each peer
}

// A sourceProbe is a probe that was sent to a source.
type sourceProbe struct {
	peer   *peer
	sentAt time.Time
}

// isProbed reports whether a probe of the named peer is unanswered.
func (s *silentSources) isProbed(name string) bool {
	return slices.ContainsFunc(s.probes, func(o sourceProbe) bool { return o.peer.name == name })
}

// onBypassed records that an update has bypassed its source, and reports whether to probe that
// peer.
func (s *silentSources) onBypassed(now time.Time, source *peer, replyDelay time.Duration) bool {
	isQuiet := now.Sub(source.lastHeard) >= max(minQuiet, 4*replyDelay)
	if !isQuiet || s.isProbed(source.name) {
		return false
	}
	s.probes = append(s.probes, sourceProbe{source, now})
	return true
}

// takeSilent ends the probes that are answered or overdue, and returns the peers of the overdue
// ones. Any message counts as an answer.
func (s *silentSources) takeSilent(now time.Time, replyDelay time.Duration) (silent []*peer) {
	s.probes = slices.DeleteFunc(s.probes, func(o sourceProbe) bool {
		isAnswered := !o.peer.lastHeard.Before(o.sentAt)
		isOverdue := now.Sub(o.sentAt).Abs() >= max(minSilence, 4*replyDelay, 4*o.peer.replies.rtt)
		if isOverdue && !isAnswered {
			silent = append(silent, o.peer)
		}
		return isAnswered || isOverdue
	})
	return silent
}

// checkSource handles new updates of r from a peer. If they have bypassed source, which is the
// source of r, it may probe that node.
func (e *Engine) checkSource(now time.Time, r *state.Replica, source string, from *peer, out *Output) {
	isWriter := source == r.ID.Node // if it is silent, no more updates follow
	if source == from.name || isWriter || !e.broadcast.isSparse() {
		return
	}
	l, p := e.broadcast.links.To(source), e.peers.byName[source]
	if l == nil || p == nil || l.Fixed || l.Background {
		return // a link to another zone or a stream peer has no substitute in the tree
	}

	if e.silence.onBypassed(now, p, e.replyDelay) {
		e.sendProbe(now, p, out)
	}
}

// graftAroundSilent finds other routes for the writers whose sources have not answered a probe.
func (e *Engine) graftAroundSilent(now time.Time, out *Output) {
	for _, p := range e.silence.takeSilent(now, e.replyDelay) {
		isOwn := func(r *links.Replica) bool { return replicaOf(r).ID.Node == p.name }
		relayed := slices.DeleteFunc(e.broadcast.links.DeliveredBy(p.name), isOwn)
		e.graft(now, p.name, relayed, out)
	}
}

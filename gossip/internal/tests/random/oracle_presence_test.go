//go:build long

package random

import (
	"cmp"
	"slices"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
)

// This file checks each change of a presence value or of tags as it is reported, because reads miss brief ones.

// followMembers records when other nodes fail and return, and checks that no live process loses its tags or metadata.
func (c *cluster) followMembers(n *node) {
	d := c.driver
	last := map[string]gossip.Member{}
	for e := range n.MemberEvents(d.ctx) {
		m := e.Member
		old, known := last[m.Name]
		last[m.Name] = m
		d.post(func() {
			switch {
			case !m.Live():
				n.failedAt[m.Name] = time.Now()
			case !known || old.Incarnation != m.Incarnation:
			case !old.Live():
				n.returnedAt[m.Name] = time.Now()
			case len(m.Tags) < len(old.Tags) || len(m.Metadata) < len(old.Metadata):
				excuse := startingNode(n)
				if len(m.Tags) >= len(old.Tags) {
					excuse = cmp.Or(excuse, returningMetadata(n, m.Name))
				}
				if c.isRunning(m) {
					n.report.failUnless(excuse, droppedLive, "%v: %s has the tags %v and the metadata %q", n, m.Name, m.Tags, m.Metadata)
				}
			}
		})
	}
}

// isRunning reports whether the process m has not begun to stop.
func (c *cluster) isRunning(m gossip.Member) bool {
	isProcess := func(self gossip.Member) bool { return self.Self && self.Incarnation == m.Incarnation }
	return slices.ContainsFunc(c.running, func(n *node) bool { return !n.stopping && slices.ContainsFunc(n.Members(), isProcess) })
}

// hasEarlierWrites reports whether n, with the vector v, has what the running nodes wrote before it started. A node
// that starts behind a partition becomes synced without that.
func (c *cluster) hasEarlierWrites(n *node, v clock.Vector) bool {
	return !slices.ContainsFunc(c.running, func(other *node) bool {
		last := n.earlier[other]
		return v.Version(last.Replica) < last.Version
	})
}

func (n *node) listsAsLive(name string) bool {
	return slices.ContainsFunc(n.Members(), func(m gossip.Member) bool { return m.Name == name && m.Live() })
}

// checkGone checks that there is a reason for a presence value to disappear.
func (w *watcher) checkGone(id int) {
	w.driver.post(func() {
		n := w.node
		it := n.history.lookup(w.space, id)
		if it == nil || it.mayBeAbsent() || n.stopping {
			return
		}
		author := it.write.author
		name := author.machine.name
		isMaintained := !author.stopping && author.attached[it.space] == it.write.through
		hasFailed := !n.listsAsLive(name) || time.Since(n.failedAt[name]) <= w.maxLag()
		if isMaintained && !hasFailed {
			n.report.failUnless(startingNode(n), droppedLive, "%v: %v", n, it)
		}
	})
}

// checkAppeared checks that the author of a presence value had not deleted it before it returned.
func (w *watcher) checkAppeared(id int) {
	w.driver.post(func() {
		n := w.node
		it := n.history.lookup(w.space, id)
		if it == nil || w.slow {
			return
		}
		author := it.write.author
		for _, removal := range it.removals {
			isDelete := removal.author == author && len(removal.effect.added) == 0
			if isDelete && !author.stopping && removal.at.Before(n.returnedAt[author.machine.name]) {
				excuse := cmp.Or(lateAttach(w, author), slowReturn(n, author), waitingCall(n, removal))
				n.report.failUnless(excuse, announcedAgain, "%v: %v", n, it)
			}
		}
	})
}

// maxLag returns how late the watch may report a change. A change of membership takes two batches.
func (w *watcher) maxLag() time.Duration {
	if w.slow {
		return 3 * slowWatchPause
	}
	return 0
}

// A loggedCall is a call that can make a returning member visible; see waitingCall.
type loggedCall struct {
	member     string    // the member that it waits for, or anyMember
	start, end time.Time // end is zero while it runs
}

const anyMember = ""

func (c *loggedCall) ranUntil(t time.Time) bool { return c.end.IsZero() || !c.end.Before(t) }

type callLog []*loggedCall

func (l *callLog) begin(member string) *loggedCall {
	c := &loggedCall{member: member, start: time.Now()}
	*l = append(*l, c)
	return c
}

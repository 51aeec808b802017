package swim

import (
	"slices"
	"strings"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport"
)

// NewTracker returns a tracker for the list that [Transport.Members] returns. The tracker is safe
// for concurrent use, and the caller must stop it.
//
// A gossip.Node uses such a tracker automatically for a *Transport, but not for a type that embeds
// one, because the wrapper might list different members. A wrapper that lists the same members can
// implement [transport.Trackable] by returning this tracker.
func NewTracker(t *Transport) transport.Tracker { return &tracker{roster: t.roster} }

// Changes returns the other members that have changed since the previous call, sorted by name, and
// a channel that is closed at the next change. The first call returns all other members. A member
// that is no longer listed is reported as Left. The caller owns the slice.
//
// Deprecated: Changes supports only one caller. Use [NewTracker] instead.
func (t *Transport) Changes() ([]transport.Member, <-chan struct{}) {
	c, next := t.roster.shared.Changes()
	all := slices.DeleteFunc(c.Members, func(m transport.Member) bool { return m.Self })
	for _, name := range c.Forgotten {
		if name != t.roster.self.Name {
			all = append(all, transport.Member{Name: name, State: transport.Left})
		}
	}
	slices.SortFunc(all, func(a, b transport.Member) int { return strings.Compare(a.Name, b.Name) })
	return all, next
}

// tracker collects the names of changed members. A member that comes and goes between two calls
// leaves no entry, so a tracker that is never read holds at most two lists' worth of names.
type tracker struct {
	roster  *roster
	changed map[string]bool // whether each was listed at the last call; nil before the first; guarded by roster.mu
}

// Changes implements transport.Tracker.
func (t *tracker) Changes() (c transport.Changes, next <-chan struct{}) {
	r := t.roster
	r.mu.Lock()
	defer r.mu.Unlock()
	if t.changed == nil {
		r.trackers = append(r.trackers, t)
		c.Members = r.all()
	}
	for name, wasListed := range t.changed {
		if p := r.peers[name]; p != nil && !r.closed {
			c.Members = append(c.Members, p.member())
		} else if wasListed {
			c.Forgotten = append(c.Forgotten, name)
		}
	}
	t.changed = map[string]bool{}
	return c, r.changed
}

// Stop implements transport.Tracker.
func (t *tracker) Stop() {
	r := t.roster
	r.mu.Lock()
	defer r.mu.Unlock()
	r.trackers = slices.DeleteFunc(r.trackers, func(o *tracker) bool { return o == t })
}

// markChanged tells the trackers that a member is about to be added or changed. The caller holds
// r.mu.
func (r *roster) markChanged(name string) {
	for _, t := range r.trackers {
		if _, ok := t.changed[name]; !ok {
			t.changed[name] = !r.closed && (r.peers[name] != nil || name == r.self.Name)
		}
	}
}

// markForgotten tells the trackers that a member is about to be removed. The caller holds r.mu.
func (r *roster) markForgotten(name string) {
	r.markChanged(name)
	for _, t := range r.trackers {
		if !t.changed[name] {
			delete(t.changed, name)
		}
	}
}

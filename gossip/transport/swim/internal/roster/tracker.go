package roster

import (
	"slices"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport"
)

// NewTracker returns a tracker of the member list. The caller must stop it.
func (r *Roster) NewTracker() transport.Tracker { return &tracker{roster: r} }

// tracker collects the names of changed members. A member that comes and goes between two calls
// leaves no entry, so a tracker that is never read holds at most two lists' worth of names.
type tracker struct {
	roster  *Roster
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
		} else if name == r.self.Name && !r.closed {
			c.Members = append(c.Members, r.self)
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
func (r *Roster) markChanged(name string) {
	for _, t := range r.trackers {
		if _, ok := t.changed[name]; !ok {
			t.changed[name] = !r.closed && (r.peers[name] != nil || name == r.self.Name)
		}
	}
}

// markForgotten tells the trackers that a member is about to be removed. The caller holds r.mu.
func (r *Roster) markForgotten(name string) {
	r.markChanged(name)
	for _, t := range r.trackers {
		if !t.changed[name] {
			delete(t.changed, name)
		}
	}
}

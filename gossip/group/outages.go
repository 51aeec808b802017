package group

import "time"

// outages records when the parents of a group's members went down, by name. With gossip.Config.ExcludeAfter, it
// limits a new copy's wait for a holder. A stopped copy on a live parent has no outage, because its data is known to exist.
type outages map[string]time.Time

// update returns the current outages of the listed members.
func (o outages) update(h *Host, listed map[string]entry) outages {
	current := outages{}
	for node := range listed {
		h.mu.Lock()
		_, isLive := h.live[node]
		h.mu.Unlock()
		if isLive {
			continue
		}
		since, ok := o[node]
		if !ok {
			since = time.Now().Add(-h.parent.ExcludedFor(node)) // the outage may be older than this copy
		}
		current[node] = since
	}
	return current
}

// hasRecentHolder reports whether the parent of a listed holder is live, or has been down for less than limit.
func (o outages) hasRecentHolder(listed map[string]entry, limit time.Duration) bool {
	for node, e := range listed {
		since, isDown := o[node]
		isGone := isDown && time.Since(since) >= limit
		if e.Holder && !isGone {
			return true
		}
	}
	return false
}

package links

import "github.com/insecure-scuttlebutt/scuttlebutt/clock"

// IsSent reports whether at least one link exists, and every link that carries r has sent r's updates up to version.
func (ls *Links) IsSent(r *Replica, version clock.Version) bool {
	for _, l := range ls.sorted {
		if l.carries(r) && l.cursor(r) < version {
			return false
		}
	}
	return len(ls.sorted) > 0
}

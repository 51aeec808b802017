package links

import "github.com/insecure-scuttlebutt/scuttlebutt/clock"

// IsSent reports whether there are links, and none of them has yet to send r's updates up to a version.
func (ls *Links) IsSent(r *Replica, version clock.Version) bool {
	for _, l := range ls.sorted {
		if l.carries(r) && l.cursor(r) < version {
			return false
		}
	}
	return len(ls.sorted) > 0
}

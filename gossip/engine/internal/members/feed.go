package members

import (
	"math/rand"
	"slices"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/message"
)

const (
	// maxFeedReports limits the number of reports that a [Feed] puts in a message.
	maxFeedReports = 256
	// maxSources is the number of senders that a node remembers for each report.
	maxSources = 8
)

// A Feed tracks which reports one peer has been sent, so that each is normally sent once. It only
// saves traffic: the hashes still decide whether two nodes have the same reports. The zero value
// is ready for a new peer.
type Feed struct {
	sent   uint64 // the serial number of the last report that was sent or skipped
	theirs uint64 // the peer's hash at the previous call of Next
}

// Received records that the peer has sent r, so that it is not sent back. Call it after merging r.
func (f *Feed) Received(rs *Reports, r *message.Report) {
	s := rs.slot(r.Member.Node)
	if s == nil || s.Report != *r || slices.Contains(s.sources, f) {
		return
	}

	if len(s.sources) == maxSources {
		s.sources = slices.Delete(s.sources, 0, 1)
	}
	s.sources = append(s.sources, f)
}

// Compare reports whether the peer's hash, theirs, shows that it has the same reports. If so, they
// all count as sent.
func (f *Feed) Compare(rs *Reports, theirs uint64) bool {
	if theirs != rs.sum {
		return false
	}
	f.sent = rs.serial
	return true
}

// Next returns the reports for the next message to the peer, whose hash is theirs. The function fit
// returns the longest prefix of its argument for which that message has room.
func (f *Feed) Next(rs *Reports, theirs uint64, rng *rand.Rand, fit func([]message.Report) []message.Report) []message.Report {
	isUnchanged := theirs == f.theirs
	f.theirs = theirs
	if f.Compare(rs, theirs) {
		return nil
	}

	unsent := f.unsent(rs)
	if len(unsent) == 0 && isUnchanged {
		return fit(rs.Choose(rng)) // the peer may have missed, refused, or dropped a report
	}

	// A short stream may have no second message, so the first has the latest reports, and skips
	// those that don't fit. Later messages take the oldest first, and skip nothing.
	isFirst := f.sent == 0
	if !isFirst {
		slices.Reverse(unsent)
	}
	all := make([]message.Report, min(len(unsent), maxFeedReports))
	for i := range all {
		all[i] = unsent[i].Report
	}
	all = fit(all)

	switch {
	case isFirst, len(all) == len(unsent):
		f.sent = rs.serial
	case len(all) > 0:
		f.sent = unsent[len(all)-1].serial
	}
	return all
}

// unsent returns the reports that have crossed in neither direction, starting with the latest.
func (f *Feed) unsent(rs *Reports) (slots []*reportSlot) {
	if rs.Len() == 0 {
		return nil
	}
	for e := rs.recent.order.Front(); e != nil; e = e.Next() {
		s := e.Value.(*reportSlot)
		if s.serial <= f.sent {
			break
		}
		if !slices.Contains(s.sources, f) {
			slots = append(slots, s)
		}
	}
	return slots
}

// HasUnsent reports whether the peer has yet to be sent some report.
func (f *Feed) HasUnsent(rs *Reports) bool { return len(f.unsent(rs)) > 0 }

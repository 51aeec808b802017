package repair

import (
	"maps"
	"slices"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/message"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// Progress tracks the comparison of one space on the node that drives it. Answers may be lost,
// duplicated, or late, and each counts once. The zero value has nothing to do.
type Progress struct {
	requests  map[clock.Version][]message.ReplicaHash // unanswered requests with hashes, by number
	number    clock.Version                           // of the latest such request
	short     []message.ReplicaHash                   // the peer's hashes of short ranges, to be searched for candidates
	proposed  []message.Range                         // the spans of the unanswered requests with candidates
	todo      []listing                               // ranges that are still to be requested
	asked     []listing                               // ranges whose lists have been requested
	wanted    map[clock.Dot]listing                   // requested updates that have not arrived, and their ranges
	submitted map[clock.Dot]listing                   // updates that await the peer's verdict, and their ranges
}

// A listing is a range whose updates the peer is to list.
type listing struct {
	message.Range
	again bool // it has been compared before, but an update or a verdict did not arrive
}

// adjoins reports whether next continues l, so that one list can cover both.
func (l listing) adjoins(next listing) bool {
	return l.Replica == next.Replica && l.Through == next.From && l.again == next.again
}

// Request records a request with hashes, and returns its number, which the answer repeats.
func (u *Progress) Request(hashes []message.ReplicaHash) clock.Version {
	if u.requests == nil {
		u.requests = map[clock.Version][]message.ReplicaHash{}
		u.wanted = map[clock.Dot]listing{}
		u.submitted = map[clock.Dot]listing{}
	}
	u.number++
	u.requests[u.number] = hashes
	return u.number
}

// Answered records the answer to a request with hashes, and reports whether it was outstanding.
func (u *Progress) Answered(number clock.Version) bool {
	_, first := u.requests[number]
	delete(u.requests, number)
	return first
}

// Retry gives up on all outstanding answers. It queues the ranges with a missing list, update, or verdict
// again, and returns the hashes that must be sent again.
func (u *Progress) Retry() (hashes [][]message.ReplicaHash) {
	for _, number := range slices.Sorted(maps.Keys(u.requests)) {
		hashes = append(hashes, u.requests[number])
	}
	u.todo = append(u.asked, u.todo...)
	u.asked = nil
	u.proposed = nil
	queued := map[message.Range]bool{}
	for _, open := range []map[clock.Dot]listing{u.wanted, u.submitted} {
		for _, dot := range slices.SortedFunc(maps.Keys(open), clock.Dot.Compare) {
			if l := open[dot]; !queued[l.Range] {
				queued[l.Range] = true
				u.todo = append(u.todo, l)
			}
		}
		clear(open)
	}
	clear(u.requests)
	return hashes
}

// AddShort queues the peer's hashes of short ranges that differ.
func (u *Progress) AddShort(theirs []message.ReplicaHash) { u.short = append(u.short, theirs...) }

// TakeShort removes and returns up to limit of those hashes, for ascending ranges of one replica.
// The caller must pass each range to [Progress.Add] or [Progress.SubmitCandidate].
func (u *Progress) TakeShort(limit int) []message.ReplicaHash {
	n := min(1, len(u.short))
	for ; n < min(limit, len(u.short)); n++ {
		last, next := u.short[n-1], u.short[n]
		if next.Replica != last.Replica || next.From < last.Through {
			break
		}
	}

	taken := u.short[:n]
	u.short = u.short[n:]
	return taken
}

// Add queues a range to be listed, unless it is the last one in the queue.
func (u *Progress) Add(rng message.Range) {
	if n := len(u.todo); n == 0 || u.todo[n-1].Range != rng {
		u.todo = append(u.todo, listing{Range: rng})
	}
}

// Next joins up to limit adjacent ranges from the head of the queue, and records that their list is
// requested. ok is false if the queue is empty.
func (u *Progress) Next(limit int) (rng message.Range, ok bool) {
	if len(u.todo) == 0 {
		return message.Range{}, false
	}

	joined := u.todo[0]
	u.todo = u.todo[1:]
	for n := 1; n < limit && len(u.todo) > 0 && joined.adjoins(u.todo[0]); n++ {
		joined.Through = u.todo[0].Through
		u.todo = u.todo[1:]
	}

	u.asked = append(u.asked, joined)
	return joined.Range, true
}

// Unanswered returns the number of outstanding requests for hashes, lists, and verdicts on
// candidates.
func (u *Progress) Unanswered() int { return len(u.requests) + len(u.asked) + len(u.proposed) }

// Awaits reports whether the list of a range answers an outstanding request. The peer may shorten a range.
func (u *Progress) Awaits(listed message.Range) bool { return u.find(listed) >= 0 }

func (u *Progress) find(listed message.Range) int {
	return slices.IndexFunc(u.asked, func(l listing) bool { return l.Replica == listed.Replica && l.From == listed.From })
}

// Compared records that an awaited range was compared, and that the updates in want were requested. It queues
// the rest of a shortened range, and reports whether this was the first comparison of the range.
func (u *Progress) Compared(listed message.Range, want []message.RepairDot) (first bool) {
	for _, d := range want {
		u.wanted[clock.Dot{Replica: listed.Replica, Version: d.Version}] = listing{Range: listed, again: true}
	}
	i := u.find(listed)
	rest := u.asked[i]
	u.asked = slices.Delete(u.asked, i, i+1)
	rest.From = listed.Through
	if rest.From < rest.Through {
		u.todo = append(u.todo, rest)
	}
	return !rest.again
}

// Received records the arrival of updates, and reports whether any was outstanding.
func (u *Progress) Received(all []*model.Update) bool {
	before := len(u.wanted)
	for _, update := range all {
		delete(u.wanted, update.Dot)
	}
	return len(u.wanted) < before
}

// Submit records that the peer was asked whether an update in a listed range is dead.
func (u *Progress) Submit(d clock.Dot, rng message.Range) {
	u.submitted[d] = listing{Range: rng, again: true}
}

// SubmitCandidate is like Submit for a candidate: an update that [Comparer.Surplus] has found in a
// range that has not been listed.
func (u *Progress) SubmitCandidate(d clock.Dot, rng message.Range) {
	u.submitted[d] = listing{Range: rng}
}

// Candidate returns the range of d, if d is a candidate that awaits its verdict.
func (u *Progress) Candidate(d clock.Dot) (message.Range, bool) {
	l, ok := u.submitted[d]
	return l.Range, ok && !l.again
}

// Propose records a request for verdicts on the candidates in a span, which the answer repeats.
func (u *Progress) Propose(span message.Range) { u.proposed = append(u.proposed, span) }

// ProposalAnswered records the answer to such a request, and reports whether it was outstanding.
func (u *Progress) ProposalAnswered(span message.Range) bool {
	i := slices.Index(u.proposed, span)
	if i < 0 {
		return false
	}
	u.proposed = slices.Delete(u.proposed, i, i+1)
	return true
}

// Judged records the peer's verdict on an update, and reports whether it was outstanding.
func (u *Progress) Judged(d clock.Dot) bool {
	_, first := u.submitted[d]
	delete(u.submitted, d)
	return first
}

// IsDone reports whether nothing is left to do.
func (u *Progress) IsDone() bool {
	return len(u.short)+len(u.todo)+u.Unanswered()+len(u.wanted)+len(u.submitted) == 0
}

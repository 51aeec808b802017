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
	todo      []listing                               // ranges that are still to be requested
	asked     []listing                               // ranges whose lists have been requested
	wanted    map[clock.Dot]message.Range             // requested updates that have not arrived, and their ranges
	submitted map[clock.Dot]message.Range             // updates that await the peer's verdict, and their ranges
}

// A listing is a range whose updates the peer is to list.
type listing struct {
	message.Range
	again bool // it has been compared before, but an update or a verdict did not arrive
}

// Request records a request with hashes, and returns its number, which the answer repeats.
func (u *Progress) Request(hashes []message.ReplicaHash) clock.Version {
	if u.requests == nil {
		u.requests = map[clock.Version][]message.ReplicaHash{}
		u.wanted, u.submitted = map[clock.Dot]message.Range{}, map[clock.Dot]message.Range{}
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
	queued := map[message.Range]bool{}
	for _, open := range []map[clock.Dot]message.Range{u.wanted, u.submitted} {
		for _, dot := range slices.SortedFunc(maps.Keys(open), clock.Dot.Compare) {
			if rng := open[dot]; !queued[rng] {
				queued[rng] = true
				u.todo = append(u.todo, listing{Range: rng, again: true})
			}
		}
		clear(open)
	}
	clear(u.requests)
	return hashes
}

// Add queues ranges to be listed.
func (u *Progress) Add(ranges []message.Range) {
	for _, r := range ranges {
		u.todo = append(u.todo, listing{Range: r})
	}
}

// Next returns the first queued range, and records that its list is requested. ok is false if there is none.
func (u *Progress) Next() (rng message.Range, ok bool) {
	if len(u.todo) == 0 {
		return message.Range{}, false
	}
	first := u.todo[0]
	u.todo = u.todo[1:]
	u.asked = append(u.asked, first)
	return first.Range, true
}

// Unanswered returns the number of outstanding requests for hashes and lists.
func (u *Progress) Unanswered() int { return len(u.requests) + len(u.asked) }

// Awaits reports whether the list of a range answers an outstanding request. The peer may shorten a range.
func (u *Progress) Awaits(listed message.Range) bool { return u.find(listed) >= 0 }

func (u *Progress) find(listed message.Range) int {
	return slices.IndexFunc(u.asked, func(l listing) bool { return l.Replica == listed.Replica && l.From == listed.From })
}

// Compared records that an awaited range was compared, and that the updates in want were requested. It queues
// the rest of a shortened range, and reports whether this was the first comparison of the range.
func (u *Progress) Compared(listed message.Range, want []message.RepairDot) (first bool) {
	for _, d := range want {
		u.wanted[clock.Dot{Replica: listed.Replica, Version: d.Version}] = listed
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

// Submit records that the peer was asked whether an update in a range is dead.
func (u *Progress) Submit(d clock.Dot, rng message.Range) { u.submitted[d] = rng }

// Judged records the peer's verdict on an update, and reports whether it was outstanding.
func (u *Progress) Judged(d clock.Dot) bool {
	_, first := u.submitted[d]
	delete(u.submitted, d)
	return first
}

// IsDone reports whether nothing is left to do.
func (u *Progress) IsDone() bool {
	return len(u.todo)+u.Unanswered()+len(u.wanted)+len(u.submitted) == 0
}

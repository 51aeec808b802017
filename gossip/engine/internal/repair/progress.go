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
	todo      []message.Range                         // ranges that are still to be listed
	merged    int                                     // the number of ranges that Add has merged into its last one
	wanted    map[clock.Dot]message.Range             // requested updates that have not arrived, and their ranges
	submitted map[clock.Dot]message.Range             // updates that await the peer's verdict, and their ranges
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

// Retry gives up on all outstanding answers. It queues the ranges with a missing update or verdict
// again, and returns the hashes that must be sent again.
func (u *Progress) Retry() (hashes [][]message.ReplicaHash) {
	for _, number := range slices.Sorted(maps.Keys(u.requests)) {
		hashes = append(hashes, u.requests[number])
	}
	for _, open := range []map[clock.Dot]message.Range{u.wanted, u.submitted} {
		for _, dot := range slices.SortedFunc(maps.Keys(open), clock.Dot.Compare) {
			if !slices.Contains(u.todo, open[dot]) {
				u.todo = append(u.todo, open[dot])
			}
		}
		clear(open)
	}
	clear(u.requests)
	return hashes
}

// maxMerged is the number of ranges that can become one. The peer shortens a range only if it has many updates
// there, so this limits the work of one step if only this node has, as after a mass delete.
const maxMerged = 16

// Add queues ranges to be listed, and reports whether Next now returns the first of them. It merges adjacent
// ranges, because each takes at least one round trip.
func (u *Progress) Add(ranges []message.Range) bool {
	wasEmpty := len(u.todo) == 0
	for _, r := range ranges {
		last := len(u.todo) - 1
		isAdjacent := last >= 0 && u.todo[last].Replica == r.Replica && u.todo[last].Through == r.From
		if isAdjacent && u.merged < maxMerged {
			u.todo[last].Through = r.Through
			u.merged++
		} else {
			u.todo = append(u.todo, r)
			u.merged = 1
		}
	}
	return wasEmpty && len(ranges) > 0
}

// Next returns the rest of the first queued range. ok is false if there is none.
func (u *Progress) Next() (rng message.Range, ok bool) {
	if len(u.todo) == 0 {
		return message.Range{}, false
	}
	return u.todo[0], true
}

// Compared records that the range from Next was compared up to a version, and that the updates in
// want were requested.
func (u *Progress) Compared(through clock.Version, want []message.RepairDot) {
	rng := &u.todo[0]
	for _, d := range want {
		u.wanted[clock.Dot{Replica: rng.Replica, Version: d.Version}] = message.Range{Replica: rng.Replica, From: rng.From, Through: through}
	}
	if rng.From = through; rng.From >= rng.Through {
		u.todo = u.todo[1:]
	}
}

// Received records the arrival of updates.
func (u *Progress) Received(all []*model.Update) {
	for _, update := range all {
		delete(u.wanted, update.Dot)
	}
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
	return len(u.todo)+len(u.requests)+len(u.wanted)+len(u.submitted) == 0
}

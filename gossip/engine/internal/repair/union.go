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
type Union struct {
	parts  map[clock.Version][]message.ReplicaHash // unanswered requests with hashes, by number
	number clock.Version                           // of the latest such request
	todo   []message.Range                         // ranges that are still to be listed
	wanted map[clock.Dot]message.Range             // requested updates that have not arrived, and their ranges
	judged map[clock.Dot]message.Range             // updates that await the peer's verdict, and their ranges
}

// Request records a request with hashes, and returns its number, which the answer repeats.
func (u *Union) Ask(hashes []message.ReplicaHash) clock.Version {
	if u.parts == nil {
		u.parts = map[clock.Version][]message.ReplicaHash{}
		u.wanted, u.judged = map[clock.Dot]message.Range{}, map[clock.Dot]message.Range{}
	}
	u.number++
	u.parts[u.number] = hashes
	return u.number
}

// Answered records the answer to a request with hashes, and reports whether it was outstanding.
func (u *Union) Answered(number clock.Version) bool {
	_, first := u.parts[number]
	delete(u.parts, number)
	return first
}

// Retry gives up on all outstanding answers. It queues the ranges with a missing update or verdict
// again, and returns the hashes that must be sent again.
func (u *Union) Retry() (hashes [][]message.ReplicaHash) {
	for _, number := range slices.Sorted(maps.Keys(u.parts)) {
		hashes = append(hashes, u.parts[number])
	}
	for _, open := range []map[clock.Dot]message.Range{u.wanted, u.judged} {
		for _, dot := range slices.SortedFunc(maps.Keys(open), clock.Dot.Compare) {
			if !slices.Contains(u.todo, open[dot]) {
				u.todo = append(u.todo, open[dot])
			}
		}
		clear(open)
	}
	clear(u.parts)
	return hashes
}

// Add queues ranges to be listed, and reports whether Next now returns the first of them.
func (u *Union) Add(runs []message.Range) bool {
	u.todo = append(u.todo, runs...)
	return len(runs) > 0 && len(u.todo) == len(runs)
}

// Next returns the rest of the first queued range. ok is false if there is none.
func (u *Union) Next() (g message.Range, ok bool) {
	if len(u.todo) == 0 {
		return message.Range{}, false
	}
	return u.todo[0], true
}

// Compared records that the range from Next was compared up to a version, and that the updates in
// want were requested.
func (u *Union) Compared(through clock.Version, want []message.RepairDot) {
	g := &u.todo[0]
	for _, d := range want {
		u.wanted[clock.Dot{Replica: g.Replica, Version: d.Version}] = message.Range{Replica: g.Replica, From: g.From, Through: through}
	}
	if g.From = through; g.From >= g.Through {
		u.todo = u.todo[1:]
	}
}

// Received records the arrival of updates.
func (u *Union) Got(all []*model.Update) {
	for _, one := range all {
		delete(u.wanted, one.Dot)
	}
}

// Submit records that the peer was asked whether an update in a range is dead.
func (u *Union) Submit(d clock.Dot, run message.Range) { u.judged[d] = run }

// Judged records the peer's verdict on an update, and reports whether it was outstanding.
func (u *Union) Judged(d clock.Dot) bool {
	_, first := u.judged[d]
	delete(u.judged, d)
	return first
}

// IsDone reports whether nothing is left to do.
func (u *Union) IsDone() bool { return len(u.todo)+len(u.parts)+len(u.wanted)+len(u.judged) == 0 }

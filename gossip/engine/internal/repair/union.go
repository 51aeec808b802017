package repair

import (
	"maps"
	"slices"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/message"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// Union is how far a node has come with a space that it compares with a peer's. Answers may be lost,
// repeated or late: each counts once. The zero value has nothing to do.
type Union struct {
	parts  map[clock.Version][]message.ReplicaHash // messages of hashes that are not answered yet, by number
	number clock.Version                           // of the latest of them
	todo   []message.Range                         // what is still to be compared one by one
	wanted map[clock.Dot]message.Range             // asked for and not here yet, with the run that it is in
	judged map[clock.Dot]message.Range             // submitted to the peer, whose verdict is not here yet
}

// Ask returns the number for a message of hashes, which the answer repeats.
func (u *Union) Ask(hashes []message.ReplicaHash) clock.Version {
	if u.parts == nil {
		u.parts = map[clock.Version][]message.ReplicaHash{}
		u.wanted, u.judged = map[clock.Dot]message.Range{}, map[clock.Dot]message.Range{}
	}
	u.number++
	u.parts[u.number] = hashes
	return u.number
}

// Answered notes the answer to a message of hashes, and reports whether it is the first.
func (u *Union) Answered(number clock.Version) bool {
	_, first := u.parts[number]
	delete(u.parts, number)
	return first
}

// Retry gives up on all outstanding answers. The runs with a missing update or verdict are to be
// compared again. It returns the messages of hashes that must be sent again.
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

// Add adds runs that are to be compared one by one, and reports whether the first of them is next.
func (u *Union) Add(runs []message.Range) bool {
	u.todo = append(u.todo, runs...)
	return len(runs) > 0 && len(u.todo) == len(runs)
}

// Next returns the run that is to be compared now, or what is left of it; ok is false if there is
// none.
func (u *Union) Next() (g message.Range, ok bool) {
	if len(u.todo) == 0 {
		return message.Range{}, false
	}
	return u.todo[0], true
}

// Compared notes that Next was compared up to a version, and that these versions are wanted.
func (u *Union) Compared(through clock.Version, want []message.RepairDot) {
	g := &u.todo[0]
	for _, d := range want {
		u.wanted[clock.Dot{Replica: g.Replica, Version: d.Version}] = message.Range{Replica: g.Replica, From: g.From, Through: through}
	}
	if g.From = through; g.From >= g.Through {
		u.todo = u.todo[1:]
	}
}

// Got notes updates that have come.
func (u *Union) Got(all []*model.Update) {
	for _, one := range all {
		delete(u.wanted, one.Dot)
	}
}

// Submit notes that the peer is asked whether an update is dead.
func (u *Union) Submit(d clock.Dot, run message.Range) { u.judged[d] = run }

// Judged notes the peer's verdict on an update, and reports whether it is the first.
func (u *Union) Judged(d clock.Dot) bool {
	_, first := u.judged[d]
	delete(u.judged, d)
	return first
}

// IsDone reports whether nothing is left to do.
func (u *Union) IsDone() bool { return len(u.todo)+len(u.parts)+len(u.wanted)+len(u.judged) == 0 }

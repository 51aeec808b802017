package links

import (
	"math"
	"slices"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/message"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

const (
	// minWeight is the weight of an update beyond its key and value, and the minimum weight of a
	// live message.
	minWeight = 64
	// negligibleWeight is a backlog that any link can tolerate.
	negligibleWeight = 4 * initialWindow
	// stuckAfter is how long a link may be full before it stops limiting writes. Its peer may be
	// dead.
	stuckAfter = time.Second
)

// Weight returns how much of a window a live message uses.
func Weight(m *message.Message) int {
	n := 0
	for i := range m.Batches {
		for _, u := range m.Batches[i].Updates {
			n += weigh(u)
		}
	}
	return max(n, minWeight)
}

func weigh(u *model.Update) int { return minWeight + len(u.Key) + len(u.Value) }

// writeRoom tracks how much this node may write.
type room struct {
	left      int           // see Room
	spread    clock.Version // see Spread
	avgWeight float64       // the moving average of the weight of a local update

	rooms   []int           // reused by UpdateRoom
	cursors []clock.Version // reused by UpdateRoom
}

// Room returns the weight of updates that this node can write before more than a third of the links
// have more to send than their windows allow. It is negative if they already do.
func (m *room) Room() int { return m.left }

// Spread returns the version up to which this node's updates have been sent over most links, or the
// largest version if there are no links. It returns 0 while the node retains so little of its own
// data that overwriting it cannot build a backlog.
func (m *room) Spread() clock.Version { return m.spread }

// RecordWrite subtracts a new local update from the room.
func (m *room) RecordWrite(u *model.Update) {
	weight := weigh(u)
	m.left -= weight
	if m.avgWeight += (float64(weight) - m.avgWeight) / 64; m.avgWeight < minWeight {
		m.avgWeight = float64(weight) // the first write
	}
}

// UpdateRoom recomputes Room and Spread. own is the replica under which this node writes, or the
// zero R if there is none, and retained is the number of its retained updates.
func (ls *Links[R]) UpdateRoom(now time.Time, own R, retained int) {
	m := &ls.room
	if own == *new(R) {
		m.left, m.spread = math.MaxInt, math.MaxUint64
		return
	}
	weigh := func(updates clock.Version) int {
		return int(min(float64(min(updates, clock.Version(retained)))*m.avgWeight, math.MaxInt32))
	}
	rooms, cursors := m.rooms[:0], m.cursors[:0]
	for _, l := range ls.sorted {
		if l.Background {
			continue
		}
		at := l.cursor(own)
		room := l.size - l.weight - weigh(own.Known()-at)
		if room <= 0 && now.Sub(l.progressAt) >= stuckAfter {
			room = math.MaxInt
		}
		rooms, cursors = append(rooms, room), append(cursors, at)
	}
	m.rooms, m.cursors = rooms, cursors
	n := len(rooms)
	if n == 0 {
		m.left, m.spread = math.MaxInt, math.MaxUint64
		return
	}
	slices.Sort(rooms)
	slices.Sort(cursors)
	m.left, m.spread = rooms[n/3], cursors[n/2]
	if weigh(own.Known()) <= negligibleWeight {
		m.spread = 0
	}
}

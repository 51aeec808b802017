package links

import (
	"math"
	"slices"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// negligibleWeight is a backlog that any link can tolerate.
const negligibleWeight = 4 * initialWindow

// writeRoom tracks how much this node may write.
type writeRoom struct {
	left      int           // see Room
	spread    clock.Version // see Spread
	backlog   int           // see Backlog
	avgWeight float64       // the moving average of the weight of a local update

	rooms   []int           // reused by UpdateRoom
	cursors []clock.Version // reused by UpdateRoom
}

// Room returns the weight of updates that this node can write before too many links have more to send
// than their windows allow. It is negative if they already do. A third of the links may be full, or
// one of two. Links that are stuck don't count at all.
func (ls *Links) Room() int { return ls.room.left }

// Spread returns the version up to which this node's updates have been sent over most links, or the
// largest version if there are no links. It returns 0 while the node retains so little of its own
// data that overwriting it cannot build a backlog.
func (ls *Links) Spread() clock.Version { return ls.room.spread }

// RecordWrite subtracts a new local update from the room.
func (ls *Links) RecordWrite(u *model.Update) {
	m, weight := &ls.room, weigh(u)
	m.left -= weight
	m.avgWeight += (float64(weight) - m.avgWeight) / 64
	if m.avgWeight < minWeight {
		m.avgWeight = float64(weight) // the first write
	}
}

// UpdateRoom recomputes Room, Spread, and Backlog. own is the replica under which this node writes, or nil
// if there is none, and retained is the number of its retained updates.
func (ls *Links) UpdateRoom(now time.Time, own *Replica, retained int) {
	ls.updateBacklog(now)
	m := &ls.room
	if own == nil {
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
		cursors = append(cursors, at)
		room := l.size - l.weight
		if l.carries(own) {
			room -= weigh(own.Known() - at)
		}
		if room > 0 || !l.isStuck(now) {
			rooms = append(rooms, room)
		}
	}
	m.rooms, m.cursors = rooms, cursors
	slices.Sort(rooms)
	slices.Sort(cursors)
	switch n := len(rooms); n {
	case 0:
		m.left = math.MaxInt
	case 1:
		m.left = rooms[0]
	default:
		m.left = rooms[max(n/3, 1)]
	}
	switch {
	case len(cursors) == 0:
		m.spread = math.MaxUint64
	case weigh(own.Known()) <= negligibleWeight:
		m.spread = 0
	default:
		m.spread = cursors[len(cursors)/2]
	}
}

package server

import (
	"container/list"

	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// changeOverhead is the approximate memory of a change in a backlog, apart from its key and values.
const changeOverhead = 256

// maxUndone is the number of undone changes that a backlog keeps, because the client may have read
// their keys in between. Beyond that number, the changes that are still queued wake a client that
// rereads all keys.
const maxUndone = 32

// change is a change to one of the daemon's keys.
type change = model.MapChange[[]byte]

// backlog holds the changes that a stream has no room to encode yet. It coalesces them by key, as the
// map's watch does, but its size is known. The zero value is empty.
type backlog struct {
	changes list.List // of change, oldest first
	byKey   map[string]*list.Element
	bytes   int
	undone  int // since the backlog was last empty
}

func (b *backlog) isEmpty() bool { return b.changes.Len() == 0 }

// push appends c, and removes the previous change to its key. If the two cancel out, it keeps both,
// but once the backlog has had maxUndone such pairs, it drops both.
func (b *backlog) push(c change, skipUnchanged bool) {
	if c.StateEnd {
		b.byKey = nil // the state before the marker must stay complete
		b.append(c)
		return
	}
	if e := b.byKey[c.Key]; e != nil {
		previous := e.Value.(change)
		net := c
		net.Old = previous.Old
		net.Existed = previous.Existed
		neverSeen := net.Deleted && !net.Existed
		cancelsOut := neverSeen || (skipUnchanged && isUnchanged(net))
		switch {
		case !cancelsOut:
			b.remove(e)
			c = net
		case b.undone < maxUndone:
			b.undone++
		default:
			b.remove(e)
			return
		}
	}
	if !skipUnchanged {
		c.Old = nil
	}
	if b.byKey == nil {
		b.byKey = make(map[string]*list.Element)
	}
	b.byKey[c.Key] = b.append(c)
}

// pop removes and returns the oldest change. The backlog must not be empty.
func (b *backlog) pop() change {
	c := b.remove(b.changes.Front())
	if b.isEmpty() {
		b.byKey = nil // a map does not shrink
		b.undone = 0
	}
	return c
}

func (b *backlog) append(c change) *list.Element {
	b.bytes += sizeOfChange(c)
	return b.changes.PushBack(c)
}

func (b *backlog) remove(e *list.Element) change {
	c := b.changes.Remove(e).(change)
	b.bytes -= sizeOfChange(c)
	if b.byKey[c.Key] == e {
		delete(b.byKey, c.Key)
	}
	return c
}

func sizeOfChange(c change) int { return changeOverhead + len(c.Key) + len(c.Value) + len(c.Old) }

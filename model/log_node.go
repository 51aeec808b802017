package model

import (
	"cmp"
	"encoding/binary"
	"slices"
	"strings"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
)

// nodeLog holds the events that all incarnations of one node have appended.
type nodeLog struct {
	lives []*lifeLog // sorted by epoch; none is empty
	mark  *Update    // the latest truncation, or nil
	cut   cut        // parsed from truncation
}

// incarnationLog holds the events that one incarnation appended. Sequence numbers identify an event
// even after a later incarnation has reissued it.
type lifeLog struct {
	epoch  uint64
	chunks []logChunk // sorted by sequence number; none is empty
}

type logEntry struct {
	seq    uint64
	update *Update
}

// An event's key is the epoch of the incarnation that appended it, followed by its sequence number.
// A truncation's key is the name of the node whose events it deletes.

func eventKey(epoch, seq uint64) []byte {
	return binary.AppendUvarint(binary.AppendUvarint(nil, epoch), seq)
}

func eventID(u *Update) (epoch, seq uint64) {
	r := reader{u.Key}
	return r.uint(), r.uint()
}

// cutoff is the position, among one node's events, of the last event that a truncation deletes. The
// zero value precedes all events.
type cut struct {
	time    clock.Timestamp
	epoch   uint64
	version clock.Version
}

func cutAt(u *Update) cut { return cut{u.Time, u.Replica.Epoch, u.Version} }

func cutOf(mark *Update) cut {
	r := reader{mark.Value}
	return cut{clock.Timestamp(r.uint()), r.uint(), clock.Version(r.uint())}
}

func (c cut) append(b []byte) []byte {
	b = binary.AppendUvarint(b, uint64(c.time))
	b = binary.AppendUvarint(b, c.epoch)
	return binary.AppendUvarint(b, uint64(c.version))
}

func (c cut) compare(o cut) int {
	return cmp.Or(cmp.Compare(c.time, o.time), cmp.Compare(c.epoch, o.epoch), cmp.Compare(c.version, o.version))
}

// covers reports whether the event u is at or before c.
func (c cut) covers(u *Update) bool { return cutAt(u).compare(c) <= 0 }

// compareTruncations orders two truncations of one node's events by how much they delete.
func compareMarks(a, b *Update) int {
	return cmp.Or(cutOf(a).compare(cutOf(b)), compare(a, b))
}

// node returns the named node's log, or a temporary empty one if it does not exist.
func (m *Log[T]) node(name string) *nodeLog {
	if n := m.nodes.Get(name); n != nil {
		return n
	}
	return new(nodeLog)
}

// ensureNode returns the named node's log, and creates it if necessary.
func (m *Log[T]) keep(name string) *nodeLog {
	n := m.nodes.Get(name)
	if n == nil {
		n = new(nodeLog)
		m.nodes.Set(strings.Clone(name), n)
	}
	return n
}

// sortedChunks returns all events, as lists that are each sorted and nonempty.
func (m *Log[T]) lists() [][]logEntry {
	all := make([][]logEntry, 0, m.nodes.Len())
	for _, n := range m.nodes.All() { // order: mergeEvents sorts the events
		for _, l := range n.lives {
			for _, c := range l.chunks {
				all = append(all, c.sorted())
			}
		}
	}
	return all
}

// search returns the position at which the incarnation with the given epoch is or would be
// inserted.
func (n *nodeLog) search(epoch uint64) (int, bool) {
	if last := len(n.lives) - 1; last >= 0 && n.lives[last].epoch == epoch {
		return last, true
	}
	return slices.BinarySearchFunc(n.lives, epoch, func(l *lifeLog, epoch uint64) int { return cmp.Compare(l.epoch, epoch) })
}

// incarnation returns the log of an incarnation, or a temporary empty one if it does not exist.
func (n *nodeLog) life(epoch uint64) *lifeLog {
	if i, ok := n.search(epoch); ok {
		return n.lives[i]
	}
	return new(lifeLog)
}

// ensureIncarnation returns the log of an incarnation, and creates it if necessary.
func (n *nodeLog) keep(epoch uint64) *lifeLog {
	i, ok := n.search(epoch)
	if !ok {
		n.lives = slices.Insert(n.lives, i, &lifeLog{epoch: epoch})
	}
	return n.lives[i]
}

// truncate removes the events that n.cutoff covers, and appends them to removed.
func (n *nodeLog) drop(gone []*Update) []*Update {
	n.lives = slices.DeleteFunc(n.lives, func(l *lifeLog) bool {
		gone = l.drop(n.cut, gone)
		return len(l.chunks) == 0
	})
	return gone
}

// remove removes an event and reports whether it was present.
func (n *nodeLog) remove(epoch, seq uint64, dot clock.Dot) bool {
	i, ok := n.search(epoch)
	if !ok || !n.lives[i].remove(seq, dot) {
		return false
	}
	if len(n.lives[i].chunks) == 0 {
		n.lives = slices.Delete(n.lives, i, i+1)
	}
	return true
}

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
	incarnations []*incarnationLog // sorted by epoch; none is empty
	truncation   *Update           // the latest truncation, or nil
	cutoff       cutoff            // parsed from truncation
}

// incarnationLog holds the events that one incarnation appended. Sequence numbers identify an event
// even after a later incarnation has reissued it.
type incarnationLog struct {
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
	return r.readUvarint(), r.readUvarint()
}

// cutoff is the position, among one node's events, of the last event that a truncation deletes. The
// zero value precedes all events.
type cutoff struct {
	time    clock.Timestamp
	epoch   uint64
	version clock.Version
}

func cutoffAt(u *Update) cutoff { return cutoff{u.Time, u.Replica.Epoch, u.Version} }

func parseCutoff(mark *Update) cutoff {
	r := reader{mark.Value}
	return cutoff{clock.Timestamp(r.readUvarint()), r.readUvarint(), clock.Version(r.readUvarint())}
}

func (c cutoff) append(b []byte) []byte {
	b = binary.AppendUvarint(b, uint64(c.time))
	b = binary.AppendUvarint(b, c.epoch)
	return binary.AppendUvarint(b, uint64(c.version))
}

func (c cutoff) compare(o cutoff) int {
	return cmp.Or(cmp.Compare(c.time, o.time), cmp.Compare(c.epoch, o.epoch), cmp.Compare(c.version, o.version))
}

// covers reports whether the event u is at or before c.
func (c cutoff) covers(u *Update) bool { return cutoffAt(u).compare(c) <= 0 }

// compareTruncations orders two truncations of one node's events by how much they delete.
func compareTruncations(a, b *Update) int {
	return cmp.Or(parseCutoff(a).compare(parseCutoff(b)), compareUpdates(a, b))
}

// node returns the named node's log, or a temporary empty one if it does not exist.
func (m *Log[T]) node(name string) *nodeLog {
	if n := m.nodes.Get(name); n != nil {
		return n
	}
	return new(nodeLog)
}

// ensureNode returns the named node's log, and creates it if necessary.
func (m *Log[T]) ensureNode(name string) *nodeLog {
	n := m.nodes.Get(name)
	if n == nil {
		n = new(nodeLog)
		m.nodes.Set(strings.Clone(name), n)
	}
	return n
}

// sortedChunks returns all events, as lists that are each sorted and nonempty.
func (m *Log[T]) sortedChunks() [][]logEntry {
	all := make([][]logEntry, 0, m.nodes.Len())
	for _, n := range m.nodes.All() { // order: mergeEvents sorts the events
		for _, l := range n.incarnations {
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
	if last := len(n.incarnations) - 1; last >= 0 && n.incarnations[last].epoch == epoch {
		return last, true
	}
	return slices.BinarySearchFunc(n.incarnations, epoch, func(l *incarnationLog, epoch uint64) int { return cmp.Compare(l.epoch, epoch) })
}

// incarnation returns the log of an incarnation, or a temporary empty one if it does not exist.
func (n *nodeLog) incarnation(epoch uint64) *incarnationLog {
	if i, ok := n.search(epoch); ok {
		return n.incarnations[i]
	}
	return new(incarnationLog)
}

// ensureIncarnation returns the log of an incarnation, and creates it if necessary.
func (n *nodeLog) ensureIncarnation(epoch uint64) *incarnationLog {
	i, ok := n.search(epoch)
	if !ok {
		n.incarnations = slices.Insert(n.incarnations, i, &incarnationLog{epoch: epoch})
	}
	return n.incarnations[i]
}

// truncate removes the events that n.cutoff covers, and appends them to removed.
func (n *nodeLog) truncate(removed []*Update) []*Update {
	n.incarnations = slices.DeleteFunc(n.incarnations, func(l *incarnationLog) bool {
		removed = l.truncate(n.cutoff, removed)
		return len(l.chunks) == 0
	})
	return removed
}

// remove removes an event and reports whether it was present.
func (n *nodeLog) remove(epoch, seq uint64, dot clock.Dot) bool {
	i, ok := n.search(epoch)
	if !ok || !n.incarnations[i].remove(seq, dot) {
		return false
	}
	if len(n.incarnations[i].chunks) == 0 {
		n.incarnations = slices.Delete(n.incarnations, i, i+1)
	}
	return true
}

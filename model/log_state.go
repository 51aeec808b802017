package model

import (
	"cmp"
	"container/heap"
	"encoding/binary"
	"hash/crc32"
	"iter"
	"slices"
	"sort"
	"strings"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
)

// nodeLog holds the events that all incarnations of one node have appended.
type nodeLog struct {
	incarnations []*incarnationLog // sorted by epoch; none is empty
	truncations  []truncation      // none supersedes another; there is rarely more than one
}

// incarnationLog holds the events that one incarnation appended. Sequence numbers identify an event
// even after a later incarnation has reissued it.
type incarnationLog struct {
	epoch  uint64
	chunks []logChunk // sorted by sequence number; none is empty
	mixed  bool       // an event may not follow the one before it; see follows
}

type logEntry struct {
	seq    uint64
	update *Update
}

// follows reports whether b comes from the same replica as a, and is later by version and in log
// order. That holds for the events of an incarnation unless some were reissued.
func follows(a, b logEntry) bool {
	u, v := a.update, b.update
	return u.Version < v.Version && u.Time <= v.Time && u.Replica == v.Replica
}

// An event's key is the epoch of the incarnation that appended it, followed by its sequence number.
// Together with the node's name, they identify the event.

func eventKey(epoch, seq uint64) []byte {
	return binary.AppendUvarint(binary.AppendUvarint(nil, epoch), seq)
}

func eventID(u *Update) (epoch, seq uint64) {
	r := reader{u.Key}
	return r.readUvarint(), r.readUvarint()
}

// checksumBits is the number of bits of a sequence number that come from the event's value.
const checksumBits = 16

// sequenceNumber returns the number for an event that is appended with the given version. An
// incarnation never reuses a version, so it never reuses a number. The checksum tells apart the
// events of two processes with the same replica ID, so that reissuing one does not replace the other.
func sequenceNumber(version clock.Version, value []byte) uint64 {
	return uint64(version)<<checksumBits | uint64(crc32.ChecksumIEEE(value))&(1<<checksumBits-1)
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

// chunks returns the chunks that pick selects from each incarnation. They stay valid after the lock
// is released.
func (m *Log[T]) chunks(pick func(*incarnationLog) []logChunk) []logChunk {
	var all []logChunk
	for _, n := range m.nodes.All() { // order: mergeEvents sorts the events
		for _, l := range n.incarnations {
			all = append(all, pick(l)...)
		}
	}
	return all
}

// chunksSince returns chunks that hold at least the events that v does not cover.
func (m *Log[T]) chunksSince(v clock.Vector) []logChunk {
	return m.chunks(func(l *incarnationLog) []logChunk {
		return l.after(func(u *Update) bool { return v.Covers(u.Dot) })
	})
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

// truncate removes the events that t covers, and appends them to removed.
func (n *nodeLog) truncate(t truncation, removed []*Update) []*Update {
	n.incarnations = slices.DeleteFunc(n.incarnations, func(l *incarnationLog) bool {
		removed = l.truncate(t, removed)
		return len(l.chunks) == 0
	})
	return removed
}

// remove removes an event and reports whether it was present.
func (n *nodeLog) remove(epoch, seq uint64, dot clock.Dot) bool {
	i, ok := n.search(epoch)
	if !ok {
		return false
	}
	if !n.incarnations[i].remove(seq, dot) {
		return false
	}
	if len(n.incarnations[i].chunks) == 0 {
		n.incarnations = slices.Delete(n.incarnations, i, i+1)
	}
	return true
}

// logChunkLen is the maximum number of events in a chunk. It bounds the copying for a change in the
// middle of a log, so that n such changes take O(n) time.
const logChunkLen = 256

// logChunk holds some events of one incarnation, sorted by sequence number.
type logChunk struct {
	// events is only appended to, never modified in place, so readers may keep it.
	events []logEntry
	mixed  bool // an event may not follow the one before it
}

// newLogChunk returns a chunk that takes ownership of events.
func newLogChunk(events []logEntry) logChunk {
	for i := 1; i < len(events); i++ {
		if !follows(events[i-1], events[i]) {
			return logChunk{events, true}
		}
	}
	return logChunk{events, false}
}

func (c logChunk) last() logEntry { return c.events[len(c.events)-1] }

func compareEntries(a, b logEntry) int { return compareUpdates(a.update, b.update) }

// since returns the events that v does not cover, in log order.
func (c logChunk) since(v clock.Vector) []logEntry {
	covered := func(e logEntry) bool { return v.Covers(e.update.Dot) }
	switch {
	case c.mixed:
		events := slices.DeleteFunc(slices.Clone(c.events), covered)
		slices.SortFunc(events, compareEntries)
		return events
	case !covered(c.events[0]):
		return c.events
	}
	return c.events[sort.Search(len(c.events), func(i int) bool { return !covered(c.events[i]) }):]
}

// after returns chunks that hold at least the events that are not old. If an event is old, the
// events that it follows must be old too.
func (l *incarnationLog) after(old func(*Update) bool) []logChunk {
	skip := func(c logChunk) bool { return !c.mixed && old(c.last().update) }
	if l.mixed {
		return slices.DeleteFunc(slices.Clone(l.chunks), skip)
	}
	return l.chunks[sort.Search(len(l.chunks), func(i int) bool { return !skip(l.chunks[i]) }):]
}

// before is like after, for the events that are old. The result is a prefix of l.chunks.
func (l *incarnationLog) before(old func(*Update) bool) []logChunk {
	if l.mixed {
		return l.chunks
	}
	return l.chunks[:sort.Search(len(l.chunks), func(i int) bool { return !old(l.chunks[i].events[0].update) })]
}

// oldest returns chunks that hold at least the n oldest events.
func (l *incarnationLog) oldest(n int) []logChunk {
	if l.mixed {
		return l.chunks
	}
	i := 0
	for ; i < len(l.chunks) && n > 0; i++ {
		n -= len(l.chunks[i].events)
	}
	return l.chunks[:i]
}

// search returns the position at which seq is or would be inserted: event j of chunk i.
func (l *incarnationLog) search(seq uint64) (i, j int, ok bool) {
	last := len(l.chunks) - 1
	if last < 0 {
		return 0, 0, false
	}
	if c := l.chunks[last].events; c[len(c)-1].seq < seq {
		return last, len(c), false
	}
	i, _ = slices.BinarySearchFunc(l.chunks, seq, func(c logChunk, seq uint64) int {
		return cmp.Compare(c.events[len(c.events)-1].seq, seq)
	})
	j, ok = slices.BinarySearchFunc(l.chunks[i].events, seq, func(e logEntry, seq uint64) int { return cmp.Compare(e.seq, seq) })
	return i, j, ok
}

// get returns the event with sequence number seq, or nil if there is none.
func (l *incarnationLog) get(seq uint64) *Update {
	if i, j, ok := l.search(seq); ok {
		return l.chunks[i].events[j].update
	}
	return nil
}

// put adds e, unless a later update has the same sequence number. It returns the update that
// previously had that number, if any.
func (l *incarnationLog) put(e logEntry) *Update {
	i, j, ok := l.search(e.seq)
	if ok {
		old := l.chunks[i].events[j].update
		if compareUpdates(e.update, old) > 0 {
			events := slices.Clone(l.chunks[i].events)
			events[j] = e
			l.chunks[i] = newLogChunk(events)
			l.checkMixed(i)
		}
		return old
	}
	switch {
	case len(l.chunks) == 0:
		l.chunks = append(l.chunks, newLogChunk([]logEntry{e}))
	case j < len(l.chunks[i].events):
		l.insert(i, j, e)
		l.checkMixed(i)
	case j < logChunkLen:
		c := &l.chunks[i]
		c.mixed = c.mixed || !follows(c.last(), e)
		c.events = append(c.events, e)
		l.mixed = l.mixed || c.mixed
	default:
		l.chunks = append(l.chunks, newLogChunk(append(make([]logEntry, 0, logChunkLen), e)))
		l.checkMixed(i)
	}
	return nil
}

// checkMixed updates l.mixed after a change to chunk i or the next one.
func (l *incarnationLog) checkMixed(i int) {
	for j := i; j < min(i+3, len(l.chunks)) && !l.mixed; j++ {
		l.mixed = l.chunks[j].mixed || (j > 0 && !follows(l.chunks[j-1].last(), l.chunks[j].events[0]))
	}
}

// insert inserts e before event j of chunk i, and splits the chunk if it overflows.
func (l *incarnationLog) insert(i, j int, e logEntry) {
	events := slices.Insert(slices.Clone(l.chunks[i].events), j, e)
	if len(events) <= logChunkLen {
		l.chunks[i] = newLogChunk(events)
		return
	}
	half := len(events) / 2
	l.chunks[i] = newLogChunk(slices.Clone(events[:half]))
	l.chunks = slices.Insert(l.chunks, i+1, newLogChunk(slices.Clone(events[half:])))
}

// remove removes an event and reports whether it was present.
func (l *incarnationLog) remove(seq uint64, dot clock.Dot) bool {
	i, j, ok := l.search(seq)
	if !ok || l.chunks[i].events[j].update.Dot != dot {
		return false
	}
	switch c := &l.chunks[i]; {
	case len(c.events) == 1:
		l.chunks = slices.Delete(l.chunks, i, i+1)
	case j == len(c.events)-1: // the order in which Detach removes events
		c.events = c.events[:j:j] // clip it, so that an append cannot overwrite what a reader has
	default:
		c.events = slices.Concat(c.events[:j], c.events[j+1:])
	}
	return true
}

// truncate removes the events that a truncation covers, and appends them to removed.
func (l *incarnationLog) truncate(to truncation, removed []*Update) []*Update {
	old := l.before(to.covers)
	var left []logChunk
	for _, c := range old {
		if !c.mixed && !to.covers(c.events[0].update) {
			left = append(left, c)
			continue
		}
		kept := make([]logEntry, 0, len(c.events))
		for _, e := range c.events {
			if to.covers(e.update) {
				removed = append(removed, e.update)
			} else {
				kept = append(kept, e)
			}
		}
		if len(kept) > 0 {
			left = append(left, newLogChunk(kept))
		}
	}
	gone := len(old) - len(left)
	clear(old[:gone])
	copy(old[gone:], left)
	l.chunks = l.chunks[gone:]
	if gone > len(l.chunks) {
		l.chunks = slices.Clone(l.chunks) // release the memory
	}
	return removed
}

// mergeEvents iterates in log order over the events in chunks that v does not cover.
func mergeEvents(chunks []logChunk, v clock.Vector) iter.Seq[*Update] {
	return func(yield func(*Update) bool) {
		lists := make([][]logEntry, 0, len(chunks))
		for _, c := range chunks {
			if events := c.since(v); len(events) > 0 {
				lists = append(lists, events)
			}
		}
		h := chainsOf(lists)
		heap.Init(&h)
		for len(h) > 0 {
			if !yield(h[0].events[0].update) {
				return
			}
			if !h[0].advance() {
				h[0] = h[len(h)-1]
				h = h[:len(h)-1]
			}
			if len(h) > 1 {
				heap.Fix(&h, 0)
			}
		}
	}
}

// chain is a series of lists whose concatenation is sorted.
type chain struct {
	events []logEntry // remainder of the first list; never empty
	rest   [][]logEntry
}

// chainsOf joins adjacent lists into a chain when one ends before the next begins, as the chunks of
// one incarnation nearly always do.
func chainsOf(lists [][]logEntry) chainHeap {
	var all chainHeap
	for begin, end := 0, 1; end <= len(lists); end++ {
		if end < len(lists) {
			if last := lists[end-1]; compareEntries(last[len(last)-1], lists[end][0]) < 0 {
				continue
			}
		}
		all = append(all, chain{lists[begin], lists[begin+1 : end]})
		begin = end
	}
	return all
}

// advance moves to the next event and reports whether there is one.
func (c *chain) advance() bool {
	c.events = c.events[1:]
	if len(c.events) == 0 && len(c.rest) > 0 {
		c.events, c.rest = c.rest[0], c.rest[1:]
	}
	return len(c.events) > 0
}

// chainHeap is a min-heap of chains, ordered by their first events.
type chainHeap []chain

func (h chainHeap) Len() int           { return len(h) }
func (h chainHeap) Less(i, j int) bool { return compareEntries(h[i].events[0], h[j].events[0]) < 0 }
func (h chainHeap) Swap(i, j int)      { h[i], h[j] = h[j], h[i] }
func (h *chainHeap) Push(any)          {} // unused
func (h *chainHeap) Pop() any          { return nil }

package model

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/fnv"
	"slices"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/model/internal/sequence"
)

// ErrIndex indicates that an index or range is outside a [List] or [Text]. This can happen to an
// index that was just valid, if another node has since removed elements.
var ErrIndex = errors.New("model: no such index")

// ErrTooDeep indicates that a position in a [List] or [Text] is nested too deeply to insert or move
// anything there. It takes thousands of inserts, each in the middle of the previous ones, to reach
// this limit. The write changes nothing. Removals, and inserts at other positions, still work.
var ErrTooDeep = errors.New("model: inserts are nested too deeply")

const (
	// longPath is the length in bytes beyond which an insert looks for a shorter path.
	longPlace = 256
	// maxPath limits the length in bytes of a new path. Nested inserts take memory in proportion to
	// the square of their depth, so without a limit they could exhaust it.
	maxPlace = 64 << 10
	// maxRunBytes limits the size of an insert's value, unless a single element is larger.
	runBytes = 1 << 10
	// maxExtendBytes is the size up to which an author extends a run. Each extension sends the
	// whole run again.
	ownBytes = 256
)

// chunk holds encoded elements that fit in one run.
type piece struct {
	value []byte
	count int
}

// author holds the host interfaces that writing a run requires.
type author struct {
	host    Host
	self    SelfHost
	version VersionHost
	seed    uint64
}

// newAuthor returns an error if h lacks one of those interfaces.
func newAuthor(h Host) (author, error) {
	a := author{host: h}
	var ok bool
	if a.self, ok = h.(SelfHost); !ok {
		return author{}, errNoSelf
	}
	if a.version, ok = h.(VersionHost); !ok {
		return author{}, errNoVersion
	}
	if s, ok := h.(SeedHost); ok {
		a.seed = s.Seed()
	}
	return a, nil
}

// id returns the identifier of the local incarnation in paths.
func (a author) name() sequence.Author {
	self, hash := a.self.Self(), fnv.New64a()
	b := binary.LittleEndian.AppendUint64(binary.LittleEndian.AppendUint64([]byte(self.Node), self.Epoch), a.seed)
	_, _ = hash.Write(b) // never fails
	return sequence.AuthorOf(hash.Sum64())
}

// edit builds the drafts of one write to one sequence.
type edit struct {
	*runs
	author
	tx   *Tx
	name string
	in   *ordered // nil if the sequence is empty
}

// list returns the sequence as it was before the write.
func (e edit) list() sequence.List[content] {
	if e.in == nil {
		return sequence.List[content]{}
	}
	return e.in.list
}

// replace replaces the n elements starting at index at with chunks.
func (e edit) replace(at, n int, kind Kind, pieces []piece) error {
	list := e.list()
	if at < 0 || n < 0 || at > list.Len() || n > list.Len()-at {
		return fmt.Errorf("%w: %d to %d of %q, whose length is %d", ErrIndex, at, at+n, e.name, list.Len())
	}
	e.remove(at, n)
	if len(pieces) == 0 {
		return nil
	}
	return e.insert(at, n == 0, kind, pieces)
}

// insert inserts elements before an index of the sequence as it was before the write. mayExtend
// allows it to add them to the run that was written last.
//
// An insert never rewrites existing elements to shorten their paths. Two nodes could do so at the
// same time, and both copies would stay.
func (e edit) insert(at int, mayExtend bool, kind Kind, pieces []piece) error {
	after, before := e.list().Position(at-1), e.list().Position(at)
	self := e.self.Self()
	next := func() clock.Version { return e.version.Next() + clock.Version(len(e.tx.drafts)) }
	if own := e.extends(after, before, kind, pieces); mayExtend && own != nil {
		e.written = clock.Dot{Replica: self, Version: next()}
		e.tx.Put(Draft{Key: own.Key, Value: slices.Concat(own.Value, pieces[0].value), Kind: kind})
		return nil
	}
	slot := e.slot(after, before, uint64(next()))
	if slot.Len() > maxPlace {
		return fmt.Errorf("%w: index %d of %q needs a path of %d bytes, and the limit is %d", ErrTooDeep, at, e.name, slot.Len(), maxPlace)
	}
	if slot.Before {
		pieces = slices.Clone(pieces)
		slices.Reverse(pieces)
	}
	for _, p := range pieces {
		e.written = clock.Dot{Replica: self, Version: next()}
		key := append(appendString(nil, e.name), slot.Place(uint64(next()))...)
		e.tx.Put(Draft{Key: key, Value: p.value, Kind: kind})
	}
	return nil
}

// slot chooses where to insert between two neighbors. It avoids a long path if it can, so that
// paths do not keep growing in a sequence that is edited for a long time. An insert next to this
// node's previous one is exempt, because the two must stay together.
func (e edit) slot(after, before sequence.Position, version uint64) sequence.Slot {
	author := e.author.name()
	slot := sequence.Between(after, before, author, version)
	if slot.Len() <= longPlace || e.isOwn(after) || e.isOwn(before) {
		return slot
	}
	return slot.Shorten(after, before, author, version)
}

// inLastRun reports whether p is in the run that this node wrote last.
func (e edit) isOwn(p sequence.Position) bool {
	return e.own != nil && e.in != nil && e.in.runs.Get(p.Place) == e.own
}

// extendable returns this node's last insert if chunks can be appended to it between the two
// neighbors, and nil otherwise.
func (e edit) extends(after, before sequence.Position, kind Kind, pieces []piece) *Update {
	g := e.own
	if e.in == nil || g == nil || g.insert == nil || len(pieces) > 1 || e.in.runs.Get(g.shown.Place) != g {
		return nil
	}
	own := g.insert
	if own.Kind != kind || own.Dot != e.written || own.Replica != e.self.Self() ||
		g.count+pieces[0].count > sequence.MaxCount || len(own.Value)+len(pieces[0].value) > ownBytes {
		return nil
	}
	if !(sequence.Position{Place: g.shown.Place, Element: g.count}).IsBetween(after, before) {
		return nil
	}
	return own
}

// remove removes the n elements starting at index at, with one update per run.
func (e edit) remove(at, n int) {
	var all []*run
	which := map[*run]marks{}
	for s := range e.list().From(at) {
		if n <= 0 {
			break
		}
		g := e.in.runs.Get(s.Run.Place)
		m, ok := which[g]
		if !ok {
			all = append(all, g)
		}
		m.set(s.From, min(s.To, s.From+n))
		which[g] = m
		n -= s.Len()
	}
	for _, g := range all {
		e.drop(g, which[g])
	}
}

// removeFromRun removes the given elements of rn.
func (e edit) drop(g *run, which marks) {
	u := g.insert
	if isMoved(u) { // remove every known move of the element
		for _, other := range e.in.moved.Get(originOf(u)) {
			e.tx.Put(Draft{Key: other.insert.Key, Kind: Tombstone})
		}
		return
	}
	if g.left().without(which) == (marks{}) && (u.Replica == e.self.Self() || e.isOver(g)) {
		e.tx.Put(Draft{Key: u.Key, Kind: Tombstone})
		return
	}
	e.tx.Put(Draft{Key: u.Key, Kind: kindMark, Value: g.removed().or(which).bytes()})
}

// move moves the element at index from to index to. The drafts are joined, so that every node sees
// the removal and the insert together.
func (e edit) move(from, to int) error {
	list := e.list()
	if n := list.Len(); from < 0 || from >= n || to < 0 || to >= n {
		return fmt.Errorf("%w: from %d to %d in %q, whose length is %d", ErrIndex, from, to, e.name, n)
	}
	if from == to {
		return nil
	}
	s := list.At(from)
	u := s.Run.Data.insert.Load()
	value, kind := u.Value, u.Kind|kindMoved
	if !isMoved(u) {
		value = appendString(nil, s.Run.Place+string(byte(s.From)))
		for b := range elementsOf(u, s.From, s.From+1) {
			value = appendString(value, aliasOf(b))
		}
	}
	e.remove(from, 1)
	if to > from {
		to++
	}
	if err := e.insert(to, false, kind, []piece{{value, 1}}); err != nil {
		return err
	}
	for i := range e.tx.drafts[1:] {
		e.tx.drafts[1+i].Joined = true
	}
	return nil
}

// moveText removes the n runes starting at index at, and inserts a copy that starts at index to.
func (e edit) cut(at, n, to int) error {
	list := e.list()
	if at < 0 || n < 0 || to < 0 || max(at, to) > list.Len() || n > list.Len()-max(at, to) {
		return fmt.Errorf("%w: %d to %d, moved to %d, of %q, whose length is %d", ErrIndex, at, at+n, to, e.name, list.Len())
	}
	if n == 0 || at == to {
		return nil
	}
	pieces := textPieces(sliceOf(list, at, n))
	e.remove(at, n)
	if to > at {
		to += n
	}
	return e.insert(to, false, kindText, pieces)
}

// isSealed reports whether the author can no longer extend rn, because the run is full or the
// author has inserted another one since.
func (r *runs) isOver(g *run) bool {
	return r.newest[g.insert.Replica] != g || len(g.insert.Value) >= ownBytes
}

// putTombstones writes tombstones for the empty runs that are safe to collect. To limit duplicates,
// a node does so only if it wrote one of the run's updates or is the first member.
func (r *runs) tend(a author, tx *Tx) {
	members, _ := a.host.(MemberHost)
	first, self := members == nil || members.First(), a.self.Self().Node
	keys := make([]string, 0, r.idle.Len())
	for key := range r.idle.All() { // order: sorted below
		keys = append(keys, key)
	}
	slices.Sort(keys)
	for _, key := range keys {
		g := r.idle.Get(key)
		mine := slices.ContainsFunc(g.updates, func(u *Update) bool { return !u.IsTombstone() && u.Replica.Node == self })
		if (mine || first) && r.mayGo(g, self, members) {
			tx.Put(Draft{Key: bytesOf(key), Kind: Tombstone})
		}
	}
}

// canTombstone reports whether no further insert can arrive for the empty run rn.
func (r *runs) mayGo(g *run, self string, members MemberHost) bool {
	if g.insert == nil { // only removes: they either preceded the insert, or raced with a tombstone
		return slices.ContainsFunc(g.updates, (*Update).IsTombstone)
	}
	author := g.insert.Replica.Node
	return author == self || r.isOver(g) || members != nil && members.Standing(author, g.insert.Time) == Removed
}

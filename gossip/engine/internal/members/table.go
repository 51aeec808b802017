package members

import (
	"container/list"
	"iter"
	"math/rand"
	"slices"
	"strings"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine/internal/updates"
)

const (
	// recordsPerMessage is the number of recently changed records that an exchange carries at first.
	recordsPerMessage = 32
	// rememberedSums is the number of its earlier states that a table recognizes.
	rememberedSums = 64
	// recordsPerBucket is the average size of a bucket, if the number of buckets is not limited.
	recordsPerBucket = 8
)

// A Table holds one record for each node name, and finds the records that another table lacks. It grows with
// every name that a cluster has used, so the methods for ordinary exchanges visit only recent changes. The zero
// value is empty.
//
// It is not generic, because every package that uses a gossip.Node would then compile its methods again.
type Table struct {
	slots   []*tableSlot // sorted by name
	byName  map[string]*tableSlot
	sum     uint64
	recent  recencyList
	changes uint64
	past    []uint64 // the sum before each of the latest changes, oldest first
}

type tableSlot struct {
	record   any // a pointer, of the same type in all slots of a table
	name     string
	nameHash uint64
	hash     uint64
	change   uint64        // Table.changes after its last change
	element  *list.Element // in Table.recent
}

// Len returns the number of records.
func (t *Table) Len() int { return len(t.slots) }

// Names iterates over the names that have a record, in order.
func (t *Table) Names() iter.Seq[string] {
	return func(yield func(string) bool) {
		for _, s := range t.slots {
			if !yield(s.name) {
				return
			}
		}
	}
}

// Sum returns a hash of all records, which is 0 if there are none.
func (t *Table) Sum() uint64 { return t.sum }

// recordsOf returns copies of the records in slots.
func recordsOf[T any](slots []*tableSlot) []T {
	all := make([]T, len(slots))
	for i, s := range slots {
		all[i] = *s.record.(*T)
	}
	return all
}

func (t *Table) find(name string) (int, bool) {
	return slices.BinarySearchFunc(t.slots, name, func(s *tableSlot, name string) int { return strings.Compare(s.name, name) })
}

// getRecord returns the record of a name, or nil.
func getRecord[T any](t *Table, name string) *T {
	if s := t.byName[name]; s != nil {
		return s.record.(*T)
	}
	return nil
}

// setRecord adds or replaces a record, which has the given hash.
func setRecord[T any](t *Table, h *updates.Hasher, name string, record T, hash uint64) {
	s := t.byName[name]
	if s == nil {
		s = &tableSlot{record: new(T), name: name, nameHash: h.Names(name, "")}
		t.insert(s)
	}
	if len(t.past) == rememberedSums {
		t.past = t.past[1:]
	}
	t.past = append(t.past, t.sum)
	t.changes++

	t.sum += hash - s.hash
	*s.record.(*T) = record
	s.hash = hash
	s.change = t.changes
	s.element = t.recent.touch(s, s.element)
}

// insert adds a slot whose name is new.
func (t *Table) insert(s *tableSlot) {
	i, _ := t.find(s.name)
	t.slots = slices.Insert(t.slots, i, s)

	if t.byName == nil {
		t.byName = map[string]*tableSlot{}
	}
	t.byName[s.name] = s
}

// Includes reports whether the table has this sum, or has recently had it. If so, a table with that sum has no changes
// that this one lacks.
func (t *Table) Includes(sum uint64) bool {
	return sum == t.sum || sum == 0 || slices.Contains(t.past, sum)
}

// ForgetSums forgets the earlier sums. Call it after a change that removes information.
func (t *Table) ForgetSums() { t.past = nil }

// since returns the slots that have changed since the table had this sum, latest first. If the table has not
// recently had the sum, ok is false.
func (t *Table) since(sum uint64) (changed []*tableSlot, ok bool) {
	n := t.changesSince(sum)
	if n == 0 {
		return nil, false
	}
	isOlder := func(s *tableSlot) bool { return s.change <= t.changes-uint64(n) }
	return slices.DeleteFunc(t.latest(n), isOlder), true
}

// changesSince returns the number of changes since the table had this sum, or 0 if it has not
// recently had it.
func (t *Table) changesSince(sum uint64) int {
	if i := slices.Index(t.past, sum); i >= 0 {
		return len(t.past) - i
	}
	return 0
}

// latest returns up to n slots, starting with the most recently changed.
func (t *Table) latest(n int) []*tableSlot { return latestSlots[tableSlot](t.recent, n) }

// sample returns slots for a peer that cannot request pages. tries is the number of consecutive exchanges in
// which the tables have differed. Each one doubles the sample, and every other one shuffles it, to vary which
// records are cut off if they don't all fit.
func (t *Table) sample(theirSum uint64, tries int, rng *rand.Rand) []*tableSlot {
	n := recordsPerMessage << min(tries, 16)
	if theirSum == 0 {
		n = t.Len()
	}
	all := t.latest(n)
	if tries%2 == 1 {
		rng.Shuffle(len(all), func(i, j int) { all[i], all[j] = all[j], all[i] })
	}
	return all
}

// after returns the slots whose names sort after the given one.
func (t *Table) after(name string) []*tableSlot {
	i, ok := t.find(name)
	return t.slots[i+oneIf(ok):]
}

// Buckets divides the records after a name into at most limit buckets, and returns the hash of each.
func (t *Table) Buckets(after string, limit int) []uint64 {
	slots := t.after(after)
	return bucketsOf(slots, min(limit, (len(slots)+recordsPerBucket-1)/recordsPerBucket))
}

func bucketsOf(slots []*tableSlot, n int) []uint64 {
	if n == 0 {
		return nil
	}
	sums := make([]uint64, n)
	for _, s := range slots {
		sums[s.nameHash%uint64(n)] += s.hash
	}
	return sums
}

// differing iterates in order over the records after a name, and skips those whose bucket has the same hash in
// theirs, a result of [Table.Buckets].
func differing[T any](t *Table, after string, theirs []uint64) iter.Seq[T] {
	return func(yield func(T) bool) {
		slots := t.after(after)
		ours := bucketsOf(slots, len(theirs))
		for _, s := range slots {
			if n := uint64(len(ours)); n > 0 && ours[s.nameHash%n] == theirs[s.nameHash%n] {
				continue
			}
			if !yield(*s.record.(*T)) {
				return
			}
		}
	}
}

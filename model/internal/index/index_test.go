package index

import (
	"fmt"
	"math/rand/v2"
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
	"unsafe"

	"pgregory.net/rapid"
)

type item struct {
	Key     []byte
	Version uint64
}

type itemKey struct{}

func (itemKey) Key(u *item) string { return unsafe.String(unsafe.SliceData(u.Key), len(u.Key)) }

type testIndex = Index[item, itemKey]

// set adds u, or replaces the item with the same key.
func (x *Index[T, K]) set(u *T) {
	if pos, old := x.Find(x.key(u)); old != nil {
		x.Replace(pos, u)
	} else {
		x.Add(u)
	}
}

// check verifies the invariants of the index: its counts, and the layout of its directory.
func (x *Index[T, K]) check() error {
	n, placed := 0, make([]bool, x.items.count)
	var all directory
	if d := x.segments.Load(); d != nil {
		all = *d
	}
	for i := 0; i < len(all); {
		s := all[i].Load()
		slots := len(all) >> s.depth
		if s.depth < 0 || slots == 0 || i%slots != 0 {
			return fmt.Errorf("segment of depth %d is misaligned at slot %d of %d", s.depth, i, len(all))
		}
		for j := range slots {
			if all[i+j].Load() != s {
				return fmt.Errorf("segment of depth %d does not fill its slots, from %d of %d", s.depth, i, len(all))
			}
		}
		count, overflow := 0, make([]uint32, len(s.groups))
		for j := range s.groups {
			for k := range s.groups[j].entries {
				e := s.groups[j].entries[k]
				if e == 0 {
					continue
				}
				count++
				h, pos := uint32(e>>32), uint32(e)
				if int(pos) >= x.items.count || placed[pos] {
					return fmt.Errorf("position %d of %d is out of range or repeated (repeated: %v)", pos, x.items.count, int(pos) < x.items.count)
				}
				placed[pos] = true
				if o := all.at(h); o != s {
					return fmt.Errorf("hash %x is in the wrong segment", h)
				}
				for at := s.home(h); at != j; at = s.next(at) {
					overflow[at]++
				}
			}
		}
		for j := range s.groups {
			if got := s.groups[j].overflow; got != overflow[j] {
				return fmt.Errorf("group %d has overflow %d, want %d", j, got, overflow[j])
			}
		}
		if count != s.count {
			return fmt.Errorf("segment has count %d, want %d", s.count, count)
		}
		n += count
		i += slots
	}
	if n != x.items.count {
		return fmt.Errorf("index has length %d, want %d", x.items.count, n)
	}
	return nil
}

// An index behaves like a Go map while ranges of keys are added and removed.
func TestIndexAgainstMap(t *testing.T) {
	t.Parallel()
	const limit = 4000
	keys := make([]string, 2*limit)
	for i := range keys {
		keys[i] = fmt.Sprint(i)
	}
	rapid.Check(t, func(t *rapid.T) {
		x := testIndex{hasher: newHasher(rapid.Uint64().Draw(t, "seed"))}
		want := make([]*item, len(keys)) // indexed by the key's number, which is also the item's version
		count := 0
		for range rapid.IntRange(1, 4).Draw(t, "steps") {
			sets := rapid.Bool().Draw(t, "sets")
			from := rapid.IntRange(0, limit).Draw(t, "from")
			for i := range rapid.IntRange(0, limit).Draw(t, "changes") {
				i += from
				key := keys[i]
				x.Prefetch(key)
				if want[i] != nil {
					count--
				}
				if sets {
					want[i] = &item{Key: []byte(key), Version: uint64(i)}
					x.set(want[i])
					count++
				} else {
					x.Delete(key)
					want[i] = nil
				}
				if got := x.Get(key); got != want[i] {
					t.Fatalf("get %q: got %v, want %v", key, got, want[i])
				}
			}
			if err := x.check(); err != nil {
				t.Fatal(err)
			}
			for i, u := range want {
				if u != nil && x.Get(keys[i]) != u {
					t.Fatalf("get %q: got %v, want %v", keys[i], x.Get(keys[i]), u)
				}
			}
			n, seen := 0, make([]bool, len(keys))
			for u := range x.All() {
				if n++; seen[u.Version] || want[u.Version] != u {
					t.Fatalf("All yields %q twice, or an item other than %v", u.Key, want[u.Version])
				}
				seen[u.Version] = true
			}
			if n != count {
				t.Fatalf("All yields %d items, want %d", n, count)
			}
		}
	})
}

// Keys whose hashes are equal, or share a prefix or suffix, are found and take no extra memory.
func TestIndexCollisions(t *testing.T) {
	t.Parallel()
	const n = 3000
	for name, hash := range map[string]func(i int) uint32{
		"equal":       func(int) uint32 { return 1 },
		"same prefix": func(i int) uint32 { return uint32(i) + 1 },
		"same suffix": func(i int) uint32 { return uint32(i)<<16 | 1 },
	} {
		var x testIndex
		all := make([]*item, n)
		for i := range all {
			all[i] = &item{Key: fmt.Append(nil, i)}
			x.addHash(hash(i), all[i])
		}
		if err := x.check(); err != nil {
			t.Errorf("%s: %v", name, err)
		}
		groups, last := 0, (*segment)(nil)
		segments := *x.segments.Load()
		for j := range segments {
			if s := segments[j].Load(); s != last {
				groups, last = groups+len(s.groups), s
			}
		}
		if slots := groups * groupSize; slots > 8*n || len(segments) > n/8 {
			t.Errorf("%s: capacity %d and %d directory slots are too many for %d items", name, slots, len(segments), n)
		}
		for i, u := range all {
			if _, got := x.findHash(hash(i), string(u.Key)); got != u {
				t.Fatalf("%s: %q is not found", name, u.Key)
			}
			if _, got := x.findHash(hash(i), "x"+string(u.Key)); got != nil {
				t.Fatalf("%s: a lookup of another key with the hash of %q found an item", name, u.Key)
			}
		}
	}
}

// For every key length, flipping one bit of a key flips each bit of its hash about half the time.
func TestIndexHash(t *testing.T) {
	t.Parallel()
	c := newHasher(1)
	other := newHasher(2)
	for n := 1; n <= 40; n++ {
		key := make([]byte, n)
		const tries = 64
		flips, same := [32]int{}, 0
		for i := range tries * n {
			for j := range key {
				key[j] = byte(i * (j + 1) / n)
			}
			before := c.hash(string(key))
			key[i%n] ^= 1 << (i / n % 8)
			after := c.hash(string(key))
			for bit := range flips {
				flips[bit] += int((before ^ after) >> bit & 1)
			}
			if before == other.hash(string(key)) {
				same++
			}
		}
		for bit, k := range flips {
			if limit := tries * n; k < limit/5 || k > limit*4/5 {
				t.Errorf("%d bytes: bit %d flips %d times of %d", n, bit, k, limit)
			}
		}
		if same > 0 {
			t.Errorf("%d bytes: different seeds give the same hash", n)
		}
	}
}

// An entry takes about 20 bytes, and removing most or all entries releases most of the memory.
func TestIndexReleasesMemory(t *testing.T) {
	const n = 10_000
	all := make([]item, n)
	for i := range all {
		all[i].Key = fmt.Append(nil, "key", i)
	}
	for _, stay := range []int{0, 1, n / 50} {
		var held testIndex
		before := liveHeap()
		for i := range all {
			held.set(&all[i])
		}
		full := liveHeap() - before
		for i := stay; i < n; i++ {
			held.Delete(string(all[i].Key))
		}
		left := liveHeap() - before
		if held.items.count != stay {
			t.Fatalf("%d entries, want %d", held.items.count, stay)
		}
		if limit := full / 10; full < n*12 || full > n*32 || left > limit {
			t.Errorf("got %d bytes with %d entries and %d bytes with %d; want at most %d after the deletes", full, n, left, stay, limit)
		}
		if err := held.check(); err != nil {
			t.Error(err)
		}
		runtime.KeepAlive(&held)
	}
	runtime.KeepAlive(all)
}

// A concurrent reader finds nothing, or an item that the key had at some point during the call. It
// never finds an older item or another key's. Meanwhile, the index grows to several segments and
// pages, and shrinks again.
func TestIndexConcurrentReads(t *testing.T) {
	t.Parallel()
	const (
		n      = 2 * pageLen
		cycles = 3
	)
	keys := make([]string, n)
	for i := range keys {
		keys[i] = fmt.Sprint(i)
	}
	var (
		x       = testIndex{hasher: newHasher(1)}
		written [n]atomic.Uint64 // the newest version stored for each key
		stop    atomic.Bool
		readers sync.WaitGroup
		found   sync.WaitGroup // each reader has found an item or exited
	)
	for r := range uint64(2) {
		found.Add(1)
		readers.Go(func() {
			first := sync.OnceFunc(found.Done)
			defer first()
			for random := rand.New(rand.NewPCG(1, r)); !stop.Load(); {
				i := random.IntN(n)
				minVersion := written[i].Load()
				u := x.Get(keys[i])
				if u == nil {
					continue
				}
				first()
				if string(u.Key) != keys[i] || u.Version < minVersion {
					t.Errorf("Get(%q) = version %d of %q, want at least version %d", keys[i], u.Version, u.Key, minVersion)
					return
				}
			}
		})
	}
	version, random := uint64(0), rand.New(rand.NewPCG(2, 2))
	set := func(i int) {
		version++
		x.set(&item{Key: []byte(keys[i]), Version: version})
		written[i].Store(version)
	}
	for cycle := range cycles {
		for _, i := range random.Perm(n) {
			set(i)
			set(random.IntN(n))
		}
		if err := x.check(); err != nil {
			t.Error(err)
		}
		removals := n
		if cycle == 0 {
			removals = pageLen + 100 // leave one page, almost full
			found.Wait()             // the readers may start late
		}
		for _, i := range random.Perm(n)[:removals] {
			x.Delete(keys[i])
		}
	}
	stop.Store(true)
	readers.Wait()
}

// A reader with a stale position gets nil.
func TestArrayStalePosition(t *testing.T) {
	t.Parallel()
	var r array[item]
	if r.at(0) != nil {
		t.Error("at(0) of an empty array is not nil")
	}
	const n = 2*pageLen + pageLen/2
	for range n {
		r.push(&item{})
	}
	for range n {
		r.pop()
		for pos := uint32(r.count); pos < n; pos += pageLen / 4 {
			if r.at(pos) != nil {
				t.Fatalf("at(%d) of an array of length %d is not nil", pos, r.count)
			}
		}
	}
}

// Adding a page never overwrites an entry in a page list that a reader may still hold.
func TestArrayKeepsOldPageLists(t *testing.T) {
	t.Parallel()
	var r array[item]
	for range pageLen + 1 {
		r.push(&item{})
	}
	list := *r.pages.Load()
	last := &list[1][0]
	for len(*r.pages.Load()) > 1 {
		r.pop()
	}
	for r.count <= pageLen {
		r.push(&item{})
	}
	if &list[1][0] != last {
		t.Error("push overwrote a page list that is still in use")
	}
}

// A split leaves two segments that are less than half full, in which almost every entry fits into
// its home group. The long probe sequences of the full segment must be gone.
func TestSplitShortensProbes(t *testing.T) {
	for seed := range uint64(10) {
		var x testIndex
		x.Seed(seed)
		n := capacity(maxGroups) + 1
		for i := range n {
			x.Add(&item{Key: fmt.Append(nil, "key-", i)})
		}
		dir, extra := *x.segments.Load(), 0
		for i := range dir {
			s := dir[i].Load()
			for j := range s.groups {
				extra += int(s.groups[j].overflow)
			}
		}
		if len(dir) != 2 || extra > n/50 {
			t.Errorf("seed %d: finding %d keys in %d segments takes %d extra probes, want 2 segments and at most %d", seed, n, len(dir), extra, n/50)
		}
	}
}

// A concurrent reader never misses an item that stays in the index, although deletes keep moving it.
func TestIndexReadsDuringMoves(t *testing.T) {
	t.Parallel()
	const fillers, rounds = 200, 300
	type target struct{ key string }
	var (
		x       = testIndex{hasher: newHasher(1)}
		current atomic.Pointer[target] // in the index for as long as it is here
		stop    atomic.Bool
		reader  sync.WaitGroup
	)
	reader.Go(func() {
		for !stop.Load() {
			if want := current.Load(); want != nil && x.Get(want.key) == nil && current.Load() == want {
				t.Errorf("Get(%q) = nil, although the key is in the index", want.key)
				return
			}
		}
	})
	for range rounds {
		for i := range fillers {
			x.Add(&item{Key: fmt.Append(nil, i)})
		}
		x.Add(&item{Key: []byte("moved")})
		current.Store(&target{"moved"})
		for i := fillers - 1; i >= 0; i-- { // each delete moves the last item down by one
			x.Delete(fmt.Sprint(i))
		}
		current.Store(nil)
		x.Delete("moved")
	}
	stop.Store(true)
	reader.Wait()
}

func TestArrayChurnAtPageBoundary(t *testing.T) {
	for _, size := range []int{pageLen, pageLen + 1, pageLen + 2, 2*pageLen + 1} {
		var r array[item]
		it := new(item)
		for range size {
			r.push(it)
		}

		allocs := testing.AllocsPerRun(10, func() {
			r.pop()
			r.pop()
			r.push(it)
			r.push(it)
		})
		if allocs > 0 {
			t.Errorf("%d items: %v allocations, want 0", size, allocs)
		}
	}
}

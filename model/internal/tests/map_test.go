package tests

import (
	"context"
	"errors"
	"fmt"
	"github.com/insecure-scuttlebutt/scuttlebutt/model/internal/testhost"
	"maps"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

func update(node string, v clock.Version, t clock.Timestamp, key, value string) *model.Update {
	u := &model.Update{
		Dot: clock.Dot{Replica: clock.Replica{Node: node, Epoch: 1}, Version: v}, Time: t,
		Key: []byte(key), Value: []byte(value),
	}
	if value == "" {
		u.Kind = model.Tombstone
	}
	return u
}

func TestMapDetached(t *testing.T) {
	t.Parallel()
	var m model.Map[int]
	ctx := t.Context()
	if err := m.Set(ctx, "k", 1); !errors.Is(err, model.ErrDetached) {
		t.Errorf("Set: %v, want ErrDetached", err)
	}
	if err := m.Delete(ctx, "k"); !errors.Is(err, model.ErrDetached) {
		t.Errorf("Delete: %v, want ErrDetached", err)
	}
	if v, ok := m.Get("k"); v != 0 || ok {
		t.Errorf("Get = %v, %v, want 0, false", v, ok)
	}
	if m.Len() != 0 || len(maps.Collect(m.All())) != 0 {
		t.Error("a detached map is not empty")
	}
	testhost.Attach(&m)
	if err := m.Bind(&testhost.Host{}); err == nil {
		t.Error("second Bind succeeded")
	}
}

func TestMapReadsAndWrites(t *testing.T) {
	t.Parallel()
	var m model.Map[int]
	h := testhost.Attach(&m)
	ctx := t.Context()
	for _, key := range []string{"", "b", "a", "ab", "é"} {
		must(t, m.Set(ctx, key, len(key)))
	}
	must(t, m.Delete(ctx, "b"))
	before := len(h.Log)
	for _, absent := range []string{"b", "never"} {
		must(t, m.Delete(ctx, absent))
	}
	if len(h.Log) != before {
		t.Errorf("deleting absent keys wrote %d updates, want none", len(h.Log)-before)
	}
	var got []string
	for key, v := range m.All() {
		got = append(got, fmt.Sprintf("%s=%d", key, v))
	}
	if want := "=0 a=1 ab=2 é=2"; strings.Join(got, " ") != want {
		t.Errorf("All = %q, want %q", got, want)
	}
	if m.Len() != 4 {
		t.Errorf("Len = %d, want 4", m.Len())
	}
	if got := maps.Collect(m.Prefix("a")); !maps.Equal(got, map[string]int{"a": 1, "ab": 2}) {
		t.Errorf("Prefix(a) = %v, want a=1 and ab=2", got)
	}
	for range m.All() {
		break
	}
}

func TestMapWriteErrors(t *testing.T) {
	t.Parallel()
	var m model.Map[any]
	h := testhost.Attach(&m)
	if err := m.Set(t.Context(), "k", func() {}); err == nil || !strings.Contains(err.Error(), `"k"`) {
		t.Errorf("Set of a func: %v, want an error that names the key", err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if err := m.Set(ctx, "k", 1); !errors.Is(err, context.Canceled) {
		t.Errorf("Set: %v, want the context's error", err)
	}
	h.Err = errors.New("full")
	if err := m.Set(t.Context(), "k", 1); !errors.Is(err, h.Err) {
		t.Errorf("Set: %v, want the host's error", err)
	}
	if m.Len() != 0 {
		t.Errorf("failed writes left %d keys", m.Len())
	}
}

// The loop body may write, and the loop still sees its snapshot.
func TestMapWriteInLoop(t *testing.T) {
	t.Parallel()
	var m model.Map[string]
	testhost.Attach(&m)
	ctx := t.Context()
	for i := range 10 {
		_ = m.Set(ctx, fmt.Sprint(i), "v")
	}
	n := 0
	for key := range m.All() {
		n++
		_ = m.Delete(ctx, key)
		_ = m.Set(ctx, "new"+key, "v")
	}
	if n != 10 || m.Len() != 10 || len(maps.Collect(m.Prefix("new"))) != 10 {
		t.Errorf("the loop saw %d keys and left %d, want 10 and 10", n, m.Len())
	}
}

func TestMapConflicts(t *testing.T) {
	t.Parallel()
	tests := []struct {
		name  string
		a, b  *model.Update
		wins  *model.Update
		value string
	}{
		{name: "later time", a: update("z", 1, 10, "k", "old"), b: update("a", 1, 11, "k", "new"), value: "new"},
		{name: "same time, larger node", a: update("b", 1, 10, "k", "b"), b: update("a", 1, 10, "k", "a"), value: "b"},
		{name: "same time and replica", a: update("a", 1, 10, "k", "1"), b: update("a", 2, 10, "k", "2"), value: "2"},
		{name: "delete is later", a: update("a", 1, 10, "k", "1"), b: update("b", 1, 11, "k", "")},
		{name: "delete is earlier", a: update("a", 1, 10, "k", "1"), b: update("b", 1, 9, "k", ""), value: "1"},
	}
	for _, tt := range tests {
		for _, order := range [][]*model.Update{{tt.a, tt.b}, {tt.b, tt.a}, {tt.b, tt.a, tt.a, tt.b}} {
			var m model.Map[string]
			h := testhost.Attach(&m)
			for _, u := range order {
				h.Receive(u)
			}
			if v, ok := m.Get("k"); v != tt.value || ok != (tt.value != "") {
				t.Errorf("%s: Get = %q, %v, want %q", tt.name, v, ok, tt.value)
			}
		}
		if m := new(model.Map[string]); m.Supersedes(tt.a, tt.b) == m.Supersedes(tt.b, tt.a) {
			t.Errorf("%s: Supersedes is the same both ways", tt.name)
		}
	}
	var m model.Map[string]
	if m.Supersedes(update("a", 2, 2, "k", "v"), update("a", 1, 1, "l", "v")) {
		t.Error("an update supersedes one of another key")
	}
}

func TestMapEffects(t *testing.T) {
	t.Parallel()
	var m model.Map[string]
	first, second := update("a", 1, 10, "k", "1"), update("b", 1, 20, "k", "")
	if e := m.Apply(first); e.Redundant || len(e.Superseded) != 0 {
		t.Errorf("Apply(first) = %+v, want the zero Effect", e)
	}
	if e := m.Apply(first); e.Redundant || len(e.Superseded) != 0 {
		t.Errorf("Apply(first) again = %+v, want the zero Effect", e)
	}
	if e := m.Apply(second); e.Redundant || len(e.Superseded) != 1 || e.Superseded[0] != first {
		t.Errorf("Apply(second) = %+v, want first to be superseded", e)
	}
	if e := m.Apply(first); !e.Redundant || len(e.Superseded) != 0 {
		t.Errorf("Apply(first) after second = %+v, want Redundant", e)
	}
	testhost.Attach(&m)
	m.Discard(first) // not retained
	if m.Apply(first); m.Len() != 0 {
		t.Error("removing a superseded update removed the one that is retained")
	}
	m.Discard(second)
	if m.Apply(first); m.Len() != 1 {
		t.Error("a removed tombstone still hides an older update")
	}
}

func TestMapApplyDoesNotAllocate(t *testing.T) {
	var m model.Map[string]
	m.Apply(update("a", 1, 1, "k", "v"))
	updates := make([]*model.Update, 0, 300)
	for i := range 300 {
		updates = append(updates, update("a", clock.Version(i+2), clock.Timestamp(i+2), "k", "v"))
	}
	i := 0
	if n := testing.AllocsPerRun(200, func() { m.Apply(updates[i]); i++ }); n > 0 {
		t.Errorf("Apply of an overwrite: %v allocations, want none", n)
	}
}

// Writers, readers, and watchers use a map at the same time. No write is lost, a writer reads its
// own writes, values never decrease, an Edit is atomic, and a watch reproduces the map.
func TestMapConcurrently(t *testing.T) {
	t.Parallel()
	const writers, rounds, readers, watchers = 4, 200, 2, 2
	var m model.Map[int]
	testhost.Attach(&m)
	ctx := t.Context()
	key := func(kind string, id int) string { return fmt.Sprint(kind, "/", id) }

	// write is one round of a writer. The values of every key only grow.
	write := func(w, round int) error {
		temp := key("temp", w)
		if err := m.Set(ctx, temp, round); err != nil {
			return err
		}
		if v, ok := m.Get(temp); !ok || v != round {
			return fmt.Errorf("Get(%q) = %d, %t after Set", temp, v, ok)
		}
		err := errors.Join(
			m.Update(ctx, "count", func(n int, _ bool) int { return n + 1 }),
			m.Edit(ctx, func(e *model.MapEdit[int]) error {
				return errors.Join(e.Set(key("left", w), round), e.Set(key("right", w), round))
			}),
			m.Delete(ctx, temp),
		)
		if v, ok := m.Get(temp); ok && err == nil {
			return fmt.Errorf("Get(%q) = %d after Delete", temp, v)
		}
		return err
	}
	// checkState checks what must hold at every moment, and that no value is older than in seen.
	checkState := func(state, seen map[string]int) error {
		edits := 0
		for w := range writers {
			if state[key("left", w)] != state[key("right", w)] {
				return fmt.Errorf("half of an edit by writer %d: %v", w, state)
			}
			edits += state[key("left", w)]
		}
		if ahead := state["count"] - edits; ahead < 0 || ahead > writers {
			return fmt.Errorf("the count does not match %d edits: %v", edits, state)
		}
		for k, v := range state {
			if v < seen[k] {
				return fmt.Errorf("%s went back from %d to %d", k, seen[k], v)
			}
			seen[k] = v
		}
		return nil
	}
	var done atomic.Bool // the writers have returned
	read := func() error {
		for seen := map[string]int{}; !done.Load(); runtime.Gosched() {
			state, last := map[string]int{}, ""
			for k, v := range m.All() {
				if k <= last {
					return fmt.Errorf("All yields %q after %q", k, last)
				}
				state[k], last = v, k
				if n, maxAllowed := m.Len(), 1+3*writers+watchers; n < 0 || n > maxAllowed {
					return fmt.Errorf("Len = %d, want 0 to %d", n, maxAllowed)
				}
			}
			if err := checkState(state, seen); err != nil {
				return err
			}
			if n, _ := m.Get("count"); n < state["count"] {
				return fmt.Errorf("Get returns the count %d after All showed %d", n, state["count"])
			}
		}
		return nil
	}
	want := map[string]int{"count": writers * rounds}
	for w := range writers {
		want[key("left", w)], want[key("right", w)] = rounds, rounds
	}
	checkFinal := func(state map[string]int) error {
		maps.DeleteFunc(state, func(k string, _ int) bool { return strings.HasPrefix(k, "tick/") })
		if !maps.Equal(state, want) {
			return fmt.Errorf("final state %v, want %v", state, want)
		}
		return nil
	}
	watch := func(id int, begun func()) error {
		state, seen, finished := map[string]int{}, map[string]int{}, false
		for c := range m.Watch(ctx, model.WatchConfig{State: true, StateEnd: true}) {
			begun()
			if !c.StateEnd {
				if old, ok := state[c.Key]; c.Old != old || c.Existed != ok {
					return fmt.Errorf("change %+v, but the watch last showed %d, %t", c, old, ok)
				}
				if state[c.Key] = c.Value; c.Deleted {
					delete(state, c.Key)
				}
			}
			if c.More {
				continue
			}
			if err := checkState(state, seen); err != nil {
				return err
			}
			// The test host ends a watch that has no changes, so write one to keep it going.
			if !finished {
				finished = done.Load()
				if err := m.Set(ctx, key("tick", id), 0); err != nil {
					return err
				}
				runtime.Gosched()
			}
		}
		return checkFinal(state)
	}

	var watching, writing, observing sync.WaitGroup
	for id := range watchers {
		watching.Add(1)
		begun := sync.OnceFunc(watching.Done)
		observing.Go(func() {
			defer begun()
			if err := watch(id, begun); err != nil {
				t.Errorf("watcher %d: %v", id, err)
			}
		})
	}
	for id := range readers {
		observing.Go(func() {
			if err := read(); err != nil {
				t.Errorf("reader %d: %v", id, err)
			}
		})
	}
	watching.Wait()
	for w := range writers {
		writing.Go(func() {
			for round := 1; round <= rounds; round++ {
				if err := write(w, round); err != nil {
					t.Errorf("writer %d, round %d: %v", w, round, err)
					return
				}
				runtime.Gosched() // interleave on one processor, too
			}
		})
	}
	writing.Wait()
	done.Store(true)
	observing.Wait()
	if n := m.Len(); n != len(want)+watchers {
		t.Errorf("Len = %d, want %d", n, len(want)+watchers)
	}
	if err := checkFinal(maps.Collect(m.All())); err != nil {
		t.Error(err)
	}
}

// Find returns the update that a write would replace, even if it is a tombstone.
func TestMapFind(t *testing.T) {
	t.Parallel()
	var m model.Map[string]
	if u := m.Find([]byte("k")); u != nil {
		t.Errorf("Find in an empty map = %+v, want nil", u)
	}
	first, gone := update("a", 1, 1, "k", "v"), update("a", 2, 2, "k", "")
	for _, u := range []*model.Update{first, gone} {
		m.Apply(u)
		if got := m.Find([]byte("k")); got != u {
			t.Errorf("found %+v, want %+v", got, u)
		}
	}
	m.Discard(gone)
	if u := m.Find([]byte("k")); u != nil {
		t.Errorf("Find after Discard = %+v, want nil", u)
	}
}

// Get always finds a key that always has a value, and never returns an older value than before,
// while the churn of other keys moves entries in the index.
func TestMapGetDuringChurn(t *testing.T) {
	t.Parallel()
	const (
		steady = 50
		others = 3000
		cycles = 3
	)
	var m model.Map[int]
	n := testhost.Attach(&m)
	name := func(i int) string { return fmt.Sprint("steady", i%steady) }
	for i := range steady {
		must(t, m.Set(ctx, name(i), 0))
	}
	var stop atomic.Bool
	var reader sync.WaitGroup
	reader.Go(func() {
		var last [steady]int
		for i := 0; !stop.Load(); i++ {
			v, ok := m.Get(name(i))
			if !ok || v < last[i%steady] {
				t.Errorf("get %q: got %d, %v; it was %d before", name(i), v, ok, last[i%steady])
				return
			}
			last[i%steady] = v
		}
	})
	for cycle := range cycles {
		for i := range others {
			if err := errors.Join(m.Set(ctx, fmt.Sprint(i), i), m.Set(ctx, name(i), cycle*others+i)); err != nil {
				t.Error(err)
			}
		}
		for i := range others {
			if err := m.Delete(ctx, fmt.Sprint(i)); err != nil {
				t.Error(err)
			}
			n.Mu.Lock()
			m.Discard(m.Find([]byte(fmt.Sprint(i))))
			n.Mu.Unlock()
		}
	}
	stop.Store(true)
	reader.Wait()
	if m.Len() != steady {
		t.Errorf("%d keys are left, want %d", m.Len(), steady)
	}
}

// lockCountingHost counts the calls to RLock.
type lockCountingHost struct {
	*testhost.Host
	locks int
}

func (c *lockCountingHost) RLock() int { c.locks++; return c.Host.RLock() }

// Get takes the lock only for a key that is missing or may have expired.
func TestMapGetLocks(t *testing.T) {
	t.Parallel()
	var m model.Map[int]
	n := &lockCountingHost{Host: testhost.New(&m)}
	must(t, m.Bind(n))
	if err := errors.Join(
		m.Set(ctx, "plain", 1), m.Set(ctx, "deleted", 1), m.Delete(ctx, "deleted"), m.SetTTL(ctx, "expires", 1, time.Hour),
	); err != nil {
		t.Fatal(err)
	}
	for _, tt := range []struct {
		key   string
		ok    bool
		locks int
	}{{"plain", true, 0}, {"deleted", false, 0}, {"absent", false, 1}, {"expires", true, 1}} {
		n.locks = 0
		if _, ok := m.Get(tt.key); ok != tt.ok || n.locks != tt.locks {
			t.Errorf("get %q: %v with %d locks, want %v with %d", tt.key, ok, n.locks, tt.ok, tt.locks)
		}
	}
}

// The cached result of Find is not used after its update is discarded and another key takes its
// position.
func TestMapFindBeforeDiscard(t *testing.T) {
	t.Parallel()
	var m model.Map[string]
	n := testhost.Attach(&m)
	n.Receive(update("b", 1, 1, "gone", ""))
	n.Receive(update("b", 2, 2, "stays", "x"))
	u := m.Find([]byte("gone"))
	if u == nil {
		t.Fatal("a tombstone is not found")
	}
	m.Discard(u)
	n.Receive(update("b", 3, 3, "gone", "y"))
	for key, want := range map[string]string{"gone": "y", "stays": "x"} {
		if got, ok := m.Get(key); !ok || got != want {
			t.Errorf("get %q: got %q, %v, want %q", key, got, ok, want)
		}
	}
}

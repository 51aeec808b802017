//go:build long || race

package model_test

import (
	"context"
	"fmt"
	"iter"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
	"github.com/insecure-scuttlebutt/scuttlebutt/model/driver"
	"github.com/insecure-scuttlebutt/scuttlebutt/model/internal/testhost"
)

// A rereadSubject presents a data type as a map of strings, in which "" is a missing value.
type rereadSubject struct {
	write func(key, value string) error // value is "", "1", or "2"
	read  func(key string) string
	// watch passes each change to body, as a function from the key's old value to its new one.
	watch func(body func(key string, apply func(string) string, more bool))
}

var withState = model.WatchConfig{State: true}

// replace returns a change that expects the value old.
func replace(old, value string) func(string) string {
	return func(had string) string {
		if had != old {
			return fmt.Sprintf("a change from %q, applied to %q", old, had)
		}
		return value
	}
}

// choose returns value if ok is set, and otherwise "".
func choose(ok bool, value any) string {
	if !ok {
		return ""
	}
	return fmt.Sprint(value)
}

var rereadSubjects = map[string]func(context.Context) rereadSubject{
	"Map": func(ctx context.Context) (s rereadSubject) {
		var m model.Map[string]
		testhost.Attach(&m)
		s.write = func(key, value string) error {
			if value == "" {
				return m.Delete(ctx, key)
			}
			return m.Set(ctx, key, value)
		}
		s.read = func(key string) string {
			value, _ := m.Get(key)
			return value
		}
		s.watch = func(body func(string, func(string) string, bool)) {
			var last model.MapChange[string]
			for c := range m.Watch(ctx, withState) {
				if c.Old != c.Value { // a filter must not hide a change that was undone
					body(c.Key, replace(c.Old, c.Value), c.More)
					last = c
				} else if !c.More && last.More {
					body("", replace("", ""), false)
					last = c
				}
			}
		}
		return s
	},
	"Set": func(ctx context.Context) (s rereadSubject) {
		var m model.Set[string]
		testhost.Attach(&m)
		s.write = func(key, value string) error {
			if value == "" {
				return m.Remove(ctx, "set", key)
			}
			return m.Add(ctx, "set", key)
		}
		s.read = func(key string) string { return choose(m.Contains("set", key), 1) }
		s.watch = func(body func(string, func(string) string, bool)) {
			for c := range m.Watch(ctx, withState) {
				body(c.Elem, replace(choose(c.Deleted, 1), choose(!c.Deleted, 1)), c.More)
			}
		}
		return s
	},
	"Counter": func(ctx context.Context) (s rereadSubject) {
		var m model.Counter
		testhost.Attach(&m)
		s.write = func(key, value string) error {
			if value == "" {
				return m.Delete(ctx, key)
			}
			return m.Add(ctx, key, int64(value[0]-'0')-m.Value(key))
		}
		s.read = func(key string) string { return choose(m.Value(key) != 0, m.Value(key)) }
		s.watch = func(body func(string, func(string) string, bool)) {
			for c := range m.Watch(ctx, withState) {
				body(c.Name, replace(choose(c.Old != 0, c.Old), choose(c.Value != 0, c.Value)), c.More)
			}
		}
		return s
	},
	"Register": func(ctx context.Context) (s rereadSubject) {
		var m model.Register[string]
		testhost.Attach(&m)
		show := func(siblings []model.Sibling[string]) (all string) {
			for _, s := range siblings {
				all += s.Value
			}
			return all
		}
		s.write = func(key, value string) error {
			if value == "" {
				return m.Delete(ctx, key)
			}
			return m.Set(ctx, key, value)
		}
		s.read = func(key string) string { return show(m.Values(key)) }
		s.watch = func(body func(string, func(string) string, bool)) {
			for c := range m.Watch(ctx, withState) {
				body(c.Name, func(string) string { return show(c.Values) }, c.More)
			}
		}
		return s
	},
	"List": func(ctx context.Context) (s rereadSubject) {
		var m model.List[string]
		testhost.Attach(&m)
		s.write = func(key, value string) error {
			return resize(m.Len(key), value,
				func(at int) error { return m.Insert(ctx, key, at, "x") },
				func(at int) error { return m.Remove(ctx, key, at, 1) })
		}
		s.read = func(key string) string { return strings.Repeat("x", m.Len(key)) }
		s.watch = func(body func(string, func(string) string, bool)) {
			for c := range m.Watch(ctx, withState) {
				body(c.List, func(old string) string { return old[:c.At] + strings.Join(c.Added, "") + old[c.At+c.Removed:] }, c.More)
			}
		}
		return s
	},
	"Text": func(ctx context.Context) (s rereadSubject) {
		var m model.Text
		testhost.Attach(&m)
		s.write = func(key, value string) error {
			return resize(m.Len(key), value,
				func(at int) error { return m.Insert(ctx, key, at, "x") },
				func(at int) error { return m.Remove(ctx, key, at, 1) })
		}
		s.read = func(key string) string { return strings.Repeat("x", m.Len(key)) }
		s.watch = func(body func(string, func(string) string, bool)) {
			for c := range m.Watch(ctx, withState) {
				body(c.Text, func(old string) string { return old[:c.At] + c.Added + old[c.At+c.Removed:] }, c.More)
			}
		}
		return s
	},
	// In the presence types, a key is a node, which loses its value by failing.
	"Presence": func(ctx context.Context) (s rereadSubject) {
		var m model.Presence[string]
		h := attachMember(&m)
		s.write = func(node, value string) error {
			if value == "" {
				h.setStanding(node, driver.Absent)
				return nil
			}
			if !slices.ContainsFunc(h.Log, func(u *model.Update) bool { return u.Replica.Node == node }) {
				h.Receive(presenceUpdate(node, 1, 1, value))
			}
			h.setStanding(node, driver.Present)
			return nil
		}
		s.read = func(node string) string {
			value, _ := m.Get(node)
			return value
		}
		s.watch = func(body func(string, func(string) string, bool)) {
			for c := range m.Watch(ctx, withState) {
				body(c.Node, replace(c.Old, c.Value), c.More)
			}
		}
		return s
	},
	"PresenceMap": func(ctx context.Context) (s rereadSubject) {
		var m model.PresenceMap[string]
		h := attachMember(&m)
		writers := map[string]*model.PresenceMap[string]{}
		hosts := map[string]*memberHost{}
		written := map[string]string{}
		s.write = func(node, value string) (err error) {
			if writers[node] == nil {
				writers[node] = &model.PresenceMap[string]{}
				hosts[node] = &memberHost{Host: testhost.New(writers[node])}
				hosts[node].Replica = clock.Replica{Node: node, Epoch: 1}
				if err := writers[node].Bind(hosts[node]); err != nil {
					return err
				}
			}
			if value == "" && written[node] == "1" {
				h.setStanding(node, driver.Absent)
				return nil
			}

			sent := len(hosts[node].Log)
			if value == "" {
				err = writers[node].Delete(ctx, node)
			} else if value != written[node] {
				err = writers[node].Set(ctx, node, value)
			}
			written[node] = value
			for _, u := range hosts[node].Log[sent:] {
				h.Receive(u)
			}
			if h.standing[node] != driver.Present {
				h.setStanding(node, driver.Present)
			}
			return err
		}
		s.read = func(node string) string { return maps.Collect(m.Get(node))[node] }
		s.watch = func(body func(string, func(string) string, bool)) {
			for c := range m.Watch(ctx, withState) {
				body(c.Node, replace(c.Old, c.Value), c.More)
			}
		}
		return s
	},
}

// resize changes the length of a sequence to value, at its end.
func resize(length int, value string, insert, remove func(at int) error) (err error) {
	want := slices.Index([]string{"", "1", "2"}, value)
	for ; length < want && err == nil; length++ {
		err = insert(length)
	}
	for ; length > want && err == nil; length-- {
		err = remove(length - 1)
	}
	return err
}

// A loop ends up current whether it applies the changes, reads everything again, or reads only the
// reported keys again, although most of the writes that it sees are undone before it resumes.
func TestWatchLoopsEndUpCurrent(t *testing.T) {
	t.Parallel()
	for name, open := range rereadSubjects {
		t.Run(name, func(t *testing.T) {
			for i := range 60 {
				keys := 3
				if i%10 == 0 {
					keys = 150 // more than a batch has room for, if they come and go
				}
				seed := rand.Uint64()
				if err := runRereads(open(t.Context()), keys, rand.New(rand.NewPCG(seed, 0))); err != nil {
					t.Fatalf("%d keys, seed %d: %v", keys, seed, err)
				}
			}
		})
	}
}

// runRereads runs one watch. The test host ends it when it has nothing more to report.
func runRereads(s rereadSubject, keys int, rng *rand.Rand) (err error) {
	values := map[string]string{}
	write := func(key, value string) {
		values[key] = value
		if err == nil {
			err = s.write(key, value)
		}
	}
	writeSome := func() {
		for range rng.IntN(2 * keys) {
			write(fmt.Sprint("k", rng.IntN(keys)), []string{"", "", "1", "2"}[rng.IntN(4)])
		}
	}
	write("first", "1")
	writeSome()

	replayed, rereadAll, rereadKeys := map[string]string{}, map[string]string{}, map[string]string{}
	var reported []string
	rounds := 1 + rng.IntN(4)
	s.watch(func(key string, apply func(string) string, more bool) {
		replayed[key] = apply(replayed[key])
		reported = append(reported, key)
		if more {
			return
		}

		before := maps.Clone(values)
		rounds--
		if rounds >= 0 {
			writeSome()
		}
		for key := range values {
			rereadAll[key] = s.read(key)
		}
		for _, key := range reported {
			rereadKeys[key] = s.read(key)
		}
		reported = nil
		for _, key := range slices.Sorted(maps.Keys(values)) {
			staysChanged := rounds > 0 && rng.IntN(3) == 0
			if values[key] != before[key] && !staysChanged {
				write(key, before[key])
			}
		}
	})

	for key := range values {
		if want := s.read(key); replayed[key] != want || rereadAll[key] != want || rereadKeys[key] != want {
			return fmt.Errorf("%s is %q after replaying, %q after reading all keys, and %q after reading the reported ones; want %q",
				key, replayed[key], rereadAll[key], rereadKeys[key], want)
		}
	}
	return err
}

// If a node fails and returns, only the entries that it had then were missing in between.
func TestPresenceMapWatchSparesLaterEntries(t *testing.T) {
	t.Parallel()
	var m, other model.PresenceMap[string]
	h, o := attachMember(&m), &memberHost{Host: testhost.New(&other)}
	o.Replica.Node = "b"
	must(t, other.Bind(o))
	must(t, other.Set(t.Context(), "early", "v"), other.Set(t.Context(), "late", "v"))
	h.Receive(o.Log[0])

	var got []string
	for c := range m.Watch(t.Context(), withState) {
		got = append(got, c.Key+choose(c.Gone, " is gone"))
		if len(got) == 1 {
			h.setStanding("b", driver.Absent)
			h.setStanding("b", driver.Present)
			h.Receive(o.Log[1])
		}
	}
	if want := []string{"early", "late", "early is gone", "early"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

// A value that is renewed too late was missing in between, even if the host has not expired it. The
// timestamps don't matter, because a fast clock can have advanced them.
func TestWatchReportsLateRenewal(t *testing.T) {
	t.Parallel()
	var m model.Map[string]
	h := &lateHost{Host: testhost.New(&m)}
	must(t, m.Bind(h))
	renew := func(version clock.Version, at clock.Timestamp) {
		h.overdue = at
		u := update("b", version, at+1000, "k", "v")
		u.Expires = at + 10
		h.Receive(u)
	}
	renew(1, 10)

	var got []string
	for c := range m.Watch(t.Context(), withState) {
		got = append(got, formatChange(c))
		switch len(got) {
		case 1:
			renew(2, 15)
		case 2:
			renew(3, 30)
		}
	}
	if want := []string{"k: → v", "k: v → v", "k: v →,", "k: → v"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestSetWatchReportsLateRenewal(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		expires []clock.Timestamp // of concurrent adds
		want    []bool            // whether each change is a delete
	}{
		"in time":     {[]clock.Timestamp{30}, nil},
		"late":        {[]clock.Timestamp{10}, []bool{true, false}},
		"all late":    {[]clock.Timestamp{10, 11}, []bool{true, false}},
		"one in time": {[]clock.Timestamp{10, 30}, nil},
		"one lasting": {[]clock.Timestamp{10, 0}, nil},
	} {
		var m model.Set[string]
		h := &lateHost{Host: testhost.New(&m)}
		must(t, m.Bind(h))
		for i, expires := range tt.expires {
			var other model.Set[string]
			o := testhost.Attach(&other)
			o.Replica.Node = fmt.Sprint("peer", i)
			must(t, other.Add(ctx, "s", "e"))
			o.Log[0].Expires = expires
			h.Receive(o.Log[0])
		}
		h.OnWatch = func() {
			h.overdue = 20
			must(t, m.Add(ctx, "s", "e"))
		}

		var got []bool
		for c := range m.Watch(t.Context(), model.WatchConfig{}) {
			got = append(got, c.Deleted)
		}
		if !slices.Equal(got, tt.want) {
			t.Errorf("%s: the changes have Deleted = %v, want %v", name, got, tt.want)
		}
	}
}

func TestCounterWatchReportsLateRenewal(t *testing.T) {
	t.Parallel()
	var m model.Counter
	h := &lateHost{Host: testhost.New(&m)}
	must(t, m.Bind(h), m.AddTTL(ctx, "k", 5, time.Second))
	h.OnWatch = func() {
		h.overdue = h.Log[0].Expires
		must(t, m.AddTTL(ctx, "k", 5, time.Hour))
	}

	var got []int64
	for c := range m.Watch(t.Context(), model.WatchConfig{}) {
		got = append(got, c.Value)
	}
	if want := []int64{0, 5}; !slices.Equal(got, want) {
		t.Errorf("got the values %v, want %v", got, want)
	}
}

// A changeRecorder collects the changes that a watch has yet to note.
type changeRecorder struct {
	model.Watcher
	changes []model.Change
}

func (r *changeRecorder) Note(c model.Change) { r.changes = append(r.changes, c) }

// inOneCall tells the only watch of the changes of f after f has made them all, as a node does with
// the changes of one message.
func (h *lateHost) inOneCall(f func()) {
	r := &changeRecorder{Watcher: h.Watches[0]}
	h.Watches[0] = r
	f()
	h.Watches[0] = r.Watcher
	for _, c := range r.changes {
		r.Watcher.Note(c)
	}
}

// A message makes the node expire the overdue values just before it applies the updates.
func TestSetWatchReportsAddThatArrivesLate(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		isConcurrent, expires bool
		adds                  int
	}{
		"renewal":                 {expires: true, adds: 1},
		"two renewals":            {expires: true, adds: 2},
		"concurrent":              {isConcurrent: true, expires: true, adds: 1},
		"concurrent, not expired": {isConcurrent: true, adds: 1},
	} {
		var m, other model.Set[string]
		h := &lateHost{Host: testhost.New(&m)}
		must(t, m.Bind(h), m.AddTTL(ctx, "s", time.Second, "e"))
		o := testhost.Attach(&other)
		o.Replica.Node = "b"
		if !tt.isConcurrent {
			o.Receive(h.Log[0])
		}
		for range tt.adds {
			must(t, other.AddTTL(ctx, "s", time.Hour, "e"))
		}
		deliver := func() {
			if tt.expires {
				h.Expire(2000)
			}
			for _, u := range o.Log[len(o.Log)-tt.adds:] {
				h.Receive(u)
			}
		}
		h.OnWatch = func() {
			h.overdue = h.Log[0].Expires
			h.inOneCall(deliver)
		}

		var got []bool
		for c := range m.Watch(t.Context(), model.WatchConfig{}) {
			got = append(got, c.Deleted)
		}
		if want := []bool{true, false}; !slices.Equal(got, want) {
			t.Errorf("%s: the changes have Deleted = %v, want %v", name, got, want)
		}
	}
}

// An add can make up for an overdue one, after a loop has read the counter without either.
func TestCounterWatchReportsAddThatOffsetsExpiry(t *testing.T) {
	t.Parallel()
	for _, expires := range []bool{false, true} {
		for _, before := range []int64{0, 1} {
			var m model.Counter
			h := &lateHost{Host: testhost.New(&m)}
			must(t, m.Bind(h), m.AddTTL(ctx, "k", 5, time.Second), m.Add(ctx, "k", before))
			add := func() {
				if expires {
					h.Expire(2000)
				}
				must(t, m.Add(ctx, "k", 5))
			}
			h.OnWatch = func() {
				h.overdue = h.Log[0].Expires
				h.inOneCall(add)
			}

			var got []int64
			for c := range m.Watch(t.Context(), model.WatchConfig{}) {
				got = append(got, c.Value)
			}
			if want := []int64{before, before + 5}; !slices.Equal(got, want) {
				t.Errorf("expiry in the same call: %v: got the values %v, want %v", expires, got, want)
			}
		}
	}
}

// A change wakes the loop even if undecodable values surround it.
func TestWatchWakesAmongUndecodableValues(t *testing.T) {
	t.Parallel()
	good := string([]byte{7}) // msgpack
	for name, tt := range map[string]struct {
		noise int    // keys that come and go first
		last  string // the value that replaces the good one
	}{"many come and go": {noise: 100}, "overwritten": {last: "bad"}} {
		var m model.Map[int]
		h := testhost.Attach(&m)
		var version clock.Version
		receive := func(key, value string) {
			version++
			h.Receive(update("b", version, clock.Timestamp(version), key, value))
		}
		h.OnWatch = func() {
			for i := range tt.noise {
				receive(fmt.Sprint(i), "bad")
				receive(fmt.Sprint(i), "")
			}
			receive("k", good)
			receive("k", tt.last)
		}

		var got []string
		for c := range m.Watch(t.Context(), model.WatchConfig{}) {
			got = append(got, formatChange(c))
		}
		if want := []string{"k: → 7,", "k: 7 →"}; !slices.Equal(got, want) {
			t.Errorf("%s: got %q, want %q", name, got, want)
		}
	}
}

// A loop can read a value whose TTL then ends before the node tells the watches of its write.
func TestWatchReportsValueThatExpiresBeforeItIsNoted(t *testing.T) {
	t.Parallel()
	var (
		set      model.Set[string]
		counter  model.Counter
		register model.Register[string]
	)
	for name, tt := range map[string]struct {
		m       driver.Handle
		write   func() error
		deleted func() []bool
	}{
		"Set": {
			&set,
			func() error { return set.AddTTL(ctx, "k", time.Second, "e") },
			func() []bool { return eventsOf(set.Watch, func(c model.SetChange[string]) bool { return c.Deleted }) },
		},
		"Counter": {
			&counter,
			func() error { return counter.AddTTL(ctx, "k", 1, time.Second) },
			func() []bool { return eventsOf(counter.Watch, func(c model.CounterChange) bool { return c.Deleted }) },
		},
		"Register": {
			&register,
			func() error { return register.SetTTL(ctx, "k", "v", time.Second) },
			func() []bool {
				return eventsOf(register.Watch, func(c model.RegisterChange[string]) bool { return len(c.Values) == 0 })
			},
		},
	} {
		h := &lateHost{Host: testhost.New(tt.m)}
		must(t, tt.m.Bind(h))
		h.OnWatch = func() {
			h.inOneCall(func() {
				must(t, tt.write())
				h.overdue = h.Log[0].Expires
			})
			h.Expire(2000)
		}

		if got, want := tt.deleted(), []bool{false, true}; !slices.Equal(got, want) {
			t.Errorf("%s: the changes have Deleted = %v, want %v", name, got, want)
		}
	}
}

// eventsOf returns the result of f for each change of a watch on a test host.
func eventsOf[C, R any](watch func(context.Context, model.WatchConfig) iter.Seq[C], f func(C) R) (all []R) {
	for c := range watch(ctx, model.WatchConfig{}) {
		all = append(all, f(c))
	}
	return all
}

package holds

import (
	"context"
	"io"
	"iter"
	"slices"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

const (
	name  = "name" // of the one large set, list, or text
	value = "value"
	// repeats is the number of times that a case makes a call that touches few entries.
	repeats = 10
	// manyNames is the layout in which each entry is a set, list, or text of its own.
	manyNames = ", many names"
)

var withState = model.WatchConfig{State: true}

func suites() []*suite {
	return slices.Concat(mapSuites(), setSuites(), registerSuites(), counterSuites(), logSuites(),
		presenceSuites(), presenceMapSuites(), listSuites(), textSuites())
}

// once returns a case that makes one call.
func once[M model.Handle](name string, call func(f *fixture, m M) error) testCase {
	return testCase{name: name, run: func(f *fixture) error { return call(f, f.handle.(M)) }}
}

// write returns a case that repeats a call.
func write[M model.Handle](name string, call func(f *fixture, m M) error) testCase {
	return once(name, func(f *fixture, m M) (err error) {
		for i := 0; i < repeats && err == nil; i++ {
			err = call(f, m)
		}
		return err
	})
}

// read is like write, for a call that cannot fail.
func read[M model.Handle](name string, call func(f *fixture, m M)) testCase {
	return write(name, func(f *fixture, m M) error { call(f, m); return nil })
}

// scan returns a case that reads an iterator to its end.
func scan[M model.Handle, V any](name string, all func(m M) iter.Seq[V]) testCase {
	return once(name, func(f *fixture, m M) error {
		all(m)(func(V) bool { return f.ctx.Err() == nil })
		return f.ctx.Err()
	})
}

// scan2 is like scan, for an iterator over pairs.
func scan2[M model.Handle, K, V any](name string, all func(m M) iter.Seq2[K, V]) testCase {
	return once(name, func(f *fixture, m M) error {
		all(m)(func(K, V) bool { return f.ctx.Err() == nil })
		return f.ctx.Err()
	})
}

// watchOf adapts a Watch method for suite.watch.
func watchOf[M model.Handle, C any](watch func(M, context.Context, model.WatchConfig) iter.Seq[C], more func(C) bool) func(*fixture) iter.Seq[bool] {
	return func(f *fixture) iter.Seq[bool] {
		return func(yield func(bool) bool) {
			watch(f.handle.(M), f.ctx, withState)(func(c C) bool { return yield(more(c)) })
		}
	}
}

// expiry returns a suite in which all entries expire at the same time, and are then collected. The
// case times the first entries to estimate how long all writes take, and starts over if the estimate
// is too short.
func expiry[M model.Handle](subject string, open func() model.Handle, add func(f *fixture, m M, key string, ttl time.Duration) error) *suite {
	return &suite{subject: subject, open: open, cases: []testCase{once("expiry and collection", func(f *fixture, m M) error {
		const sampleShare = 20
		addUntil := func(n int, deadline time.Time) (added int, err error) {
			for ; added < n && err == nil; added++ {
				ttl := time.Until(deadline)
				if ttl <= 0 {
					break
				}
				err = add(f, m, key(added), ttl)
			}
			return added, err
		}
		start := time.Now()
		added, err := addUntil(f.size/sampleShare, start.Add(time.Hour))
		for allowed := 2*sampleShare*time.Since(start) + time.Millisecond; added < f.size && err == nil; allowed *= 2 {
			added, err = addUntil(f.size, time.Now().Add(allowed))
		}
		if err != nil {
			return err
		}
		return f.awaitCollection()
	})}}
}

func mapSuites() []*suite {
	type M = *hostedMap
	open := func() model.Handle { return new(hostedMap) }
	add := func(f *fixture, i int) error { return f.handle.(M).Set(f.ctx, key(i), value) }
	accept := func(string, bool) error { return nil }
	edit := func(f *fixture) func(*model.MapEdit[string]) error {
		return func(e *model.MapEdit[string]) error {
			e.Get(f.anyKey())
			e.Delete(f.anyKey())
			return e.Set(f.anyKey(), value)
		}
	}
	inMemory := &suite{
		subject: "Map", open: open, add: add, reattach: true,
		watch: watchOf(M.Watch, func(c model.MapChange[string]) bool { return c.More }),
		cases: []testCase{
			read("Get", func(f *fixture, m M) { m.Get(f.anyKey()) }),
			read("GetShared", func(f *fixture, m M) { m.GetShared(f.anyKey()) }),
			read("GetWithExpiry", func(f *fixture, m M) { m.GetWithExpiry(f.anyKey()) }),
			read("GetAll", func(f *fixture, m M) { m.GetAll(f.anyKey(), f.anyKey()) }),
			once("GetAll of every key", func(f *fixture, m M) error {
				keys := make([]string, f.size)
				for i := range keys {
					keys[i] = key(i)
				}
				m.GetAll(keys...)
				return nil
			}),
			write("Lookup", func(f *fixture, m M) error { _, _, err := m.Lookup(f.anyKey()); return err }),
			read("Len", func(_ *fixture, m M) { m.Len() }),
			scan2("From", func(m M) iter.Seq2[string, string] { return m.From("", "") }),
			scan2("Prefix", func(m M) iter.Seq2[string, string] { return m.Prefix("key/10") }),
			scan2("All", M.All),
			scan("Keys", func(m M) iter.Seq[string] { return m.Keys("") }),
			scan2("List", M.List),
			write("Set", func(f *fixture, m M) error { return m.Set(f.ctx, f.anyKey(), value) }),
			write("TrySet", func(f *fixture, m M) error { return m.TrySet(f.ctx, f.anyKey(), value) }),
			write("SetIf", func(f *fixture, m M) error { return m.SetIf(f.ctx, f.anyKey(), value, 0, accept) }),
			write("CompareAndSet", func(f *fixture, m M) error { return m.CompareAndSet(f.ctx, f.anyKey(), value, value) }),
			write("Create", func(f *fixture, m M) error { return m.Create(f.ctx, key(m.Len()), value) }),
			write("Update", func(f *fixture, m M) error {
				return m.Update(f.ctx, f.anyKey(), func(string, bool) string { return value })
			}),
			write("Edit", func(f *fixture, m M) error { return m.Edit(f.ctx, edit(f)) }),
			write("TryEdit", func(f *fixture, m M) error { return m.TryEdit(f.ctx, edit(f)) }),
			write("Delete", func(f *fixture, m M) error { return m.Delete(f.ctx, f.anyKey()) }),
			write("DeleteIf", func(f *fixture, m M) error { return m.DeleteIf(f.ctx, f.anyKey(), accept) }),
			once("SetTTL", func(f *fixture, m M) (err error) { // refreshes leave stale items in the expiry queue
				for i := 0; i < 5*f.size/2 && err == nil; i++ {
					err = m.SetTTL(f.ctx, key(i%f.size), value, time.Hour)
				}
				return err
			}),
			{name: "Attach with TTLs", detached: true, run: (*fixture).attach},
			once("collection", deleteAndCollect),
		},
	}
	onDisk := &suite{
		subject: "Node", layout: ", on disk", disk: true, open: open, add: add,
		cases: []testCase{
			read("Status", func(f *fixture, _ M) { f.node.Status() }),
			once("Backup", func(f *fixture, _ M) error { return f.node.Backup(f.ctx, io.Discard) }),
			once("Attach and Detach of another space", func(f *fixture, _ M) error {
				if err := f.node.Attach("other", open()); err != nil {
					return err
				}
				return f.node.Detach("other")
			}),
			once("Close", func(f *fixture, _ M) error { return f.node.Close() }),
		},
	}
	return []*suite{inMemory, onDisk, expiry("Map", open, func(f *fixture, m M, key string, ttl time.Duration) error {
		return m.SetTTL(f.ctx, key, value, ttl)
	})}
}

// deleteAndCollect measures the collection of tombstones that all become collectable at once. It
// writes them in one transaction, which it does not measure.
func deleteAndCollect(f *fixture, m *hostedMap) error {
	var drafts []model.Draft
	for key := range m.Keys("") {
		drafts = append(drafts, model.Draft{Key: []byte(key), Kind: model.Tombstone})
	}
	err := m.host.Write(f.ctx, true, func(tx *model.Tx) error {
		for _, d := range drafts {
			tx.Put(d)
		}
		return nil
	})
	if err != nil {
		return err
	}
	f.meter.take()
	return f.awaitCollection()
}

func setSuites() []*suite {
	type M = *model.Set[string]
	open := func() model.Handle { return new(model.Set[string]) }
	watch := watchOf(M.Watch, func(c model.SetChange[string]) bool { return c.More })
	large := &suite{
		subject: "Set", open: open, watch: watch, reattach: true,
		add: func(f *fixture, i int) error { return f.handle.(M).Add(f.ctx, name, key(i)) },
		cases: []testCase{
			read("Contains", func(f *fixture, m M) { m.Contains(name, f.anyKey()) }),
			read("Len", func(_ *fixture, m M) { m.Len(name) }),
			scan("All", func(m M) iter.Seq[string] { return m.All(name) }),
			write("Add", func(f *fixture, m M) error { return m.Add(f.ctx, name, f.anyKey()) }),
			write("TryAdd", func(f *fixture, m M) error { return m.TryAdd(f.ctx, name, f.anyKey()) }),
			write("AddTTL", func(f *fixture, m M) error { return m.AddTTL(f.ctx, name, time.Hour, f.anyKey()) }),
			write("Remove", func(f *fixture, m M) error { return m.Remove(f.ctx, name, f.anyKey()) }),
			once("Delete", func(f *fixture, m M) error { return m.Delete(f.ctx, name) }),
		},
	}
	many := &suite{
		subject: "Set", layout: manyNames, open: open, watch: watch,
		add: func(f *fixture, i int) error { return f.handle.(M).Add(f.ctx, key(i), value) },
		cases: []testCase{
			scan("Names", M.Names),
			scan2("List", M.List),
			write("Clear", func(f *fixture, m M) error { return m.Clear(f.ctx, f.anyKey()) }),
		},
	}
	return []*suite{large, many, expiry("Set", open, func(f *fixture, m M, key string, ttl time.Duration) error {
		return m.AddTTL(f.ctx, name, ttl, key)
	})}
}

func registerSuites() []*suite {
	type M = *model.Register[string]
	merge := func([]string) string { return value }
	open := func() model.Handle { return new(model.Register[string]) }
	permanent := &suite{
		subject: "Register", open: open, reattach: true,
		add:   func(f *fixture, i int) error { return f.handle.(M).Set(f.ctx, key(i), value) },
		watch: watchOf(M.Watch, func(c model.RegisterChange[string]) bool { return c.More }),
		cases: []testCase{
			read("Get", func(f *fixture, m M) { m.Get(f.anyKey()) }),
			read("Values", func(f *fixture, m M) { m.Values(f.anyKey()) }),
			read("Len", func(_ *fixture, m M) { m.Len() }),
			scan2("All", M.All),
			scan2("List", M.List),
			write("Set", func(f *fixture, m M) error { return m.Set(f.ctx, f.anyKey(), value) }),
			write("TrySet", func(f *fixture, m M) error { return m.TrySet(f.ctx, f.anyKey(), value) }),
			write("Update", func(f *fixture, m M) error { return m.Update(f.ctx, f.anyKey(), merge) }),
			write("SetTTL", func(f *fixture, m M) error { return m.SetTTL(f.ctx, f.anyKey(), value, time.Hour) }),
			write("UpdateTTL", func(f *fixture, m M) error { return m.UpdateTTL(f.ctx, f.anyKey(), time.Hour, merge) }),
			write("Resolve", func(f *fixture, m M) error { return m.Resolve(f.ctx, f.anyKey(), merge) }),
			write("Delete", func(f *fixture, m M) error { return m.Delete(f.ctx, f.anyKey()) }),
			write("DeleteIf", func(f *fixture, m M) error {
				return m.DeleteIf(f.ctx, f.anyKey(), func([]string) error { return nil })
			}),
		},
	}
	return []*suite{permanent, expiry("Register", open, func(f *fixture, m M, key string, ttl time.Duration) error {
		return m.SetTTL(f.ctx, key, value, ttl)
	})}
}

func counterSuites() []*suite {
	type M = *model.Counter
	open := func() model.Handle { return new(model.Counter) }
	permanent := &suite{
		subject: "Counter", open: open, reattach: true,
		add:   func(f *fixture, i int) error { return f.handle.(M).Add(f.ctx, key(i), 1) },
		watch: watchOf(M.Watch, func(c model.CounterChange) bool { return c.More }),
		cases: []testCase{
			read("Value", func(f *fixture, m M) { m.Value(f.anyKey()) }),
			read("Len", func(_ *fixture, m M) { m.Len() }),
			scan2("All", M.All),
			scan2("List", M.List),
			write("Add", func(f *fixture, m M) error { return m.Add(f.ctx, f.anyKey(), 1) }),
			write("TryAdd", func(f *fixture, m M) error { return m.TryAdd(f.ctx, f.anyKey(), 1) }),
			write("AddTTL", func(f *fixture, m M) error { return m.AddTTL(f.ctx, f.anyKey(), 1, time.Hour) }),
			write("AddIf", func(f *fixture, m M) error {
				_, err := m.AddIf(f.ctx, f.anyKey(), 1, time.Hour, func(int64) error { return nil })
				return err
			}),
			write("Reset", func(f *fixture, m M) error { return m.Reset(f.ctx, f.anyKey()) }),
			write("Delete", func(f *fixture, m M) error { return m.Delete(f.ctx, f.anyKey()) }),
		},
	}
	return []*suite{permanent, expiry("Counter", open, func(f *fixture, m M, key string, ttl time.Duration) error {
		return m.AddTTL(f.ctx, key, 1, ttl)
	})}
}

func logSuites() []*suite {
	type M = *model.Log[string]
	type Event = model.Event[string]
	return []*suite{{
		subject: "Log", reattach: true,
		open: func() model.Handle { return new(model.Log[string]) },
		add:  func(f *fixture, _ int) error { return f.handle.(M).Append(f.ctx, value) },
		watch: func(f *fixture) iter.Seq[bool] {
			return func(yield func(bool) bool) {
				m := f.handle.(M)
				left := m.Len()
				m.Watch(f.ctx, clock.Vector{})(func(Event) bool { left--; return yield(left > 0) })
			}
		},
		cases: []testCase{
			read("Len", func(_ *fixture, m M) { m.Len() }),
			scan("All", M.All),
			scan("Since", func(m M) iter.Seq[Event] { return m.Since(clock.Vector{}) }),
			scan2("List", M.List),
			write("Append", func(f *fixture, m M) error { return m.Append(f.ctx, value) }),
			write("TryAppend", func(f *fixture, m M) error { return m.TryAppend(f.ctx, value) }),
			once("Truncate", func(f *fixture, m M) error { return m.Truncate(f.ctx, f.size/2) }),
			once("TruncateBefore", func(f *fixture, m M) error { return m.TruncateBefore(f.ctx, time.Now()) }),
		},
	}}
}

func presenceSuites() []*suite {
	type M = *crowd
	open := func() model.Handle { return new(crowd) }
	add := func(f *fixture, i int) error { return f.handle.(M).join(f.ctx, key(i)) }
	remove := func(f *fixture, m M, n int) error { // the node may also call Tend meanwhile
		for i := range n {
			if err := m.remove(f.ctx, key(i)); err != nil {
				return err
			}
		}
		return m.Tend(f.ctx)
	}
	tend := once("Tend", func(f *fixture, m M) error { return remove(f, m, f.size/2) })
	removeAll := once("removal and collection", func(f *fixture, m M) error {
		if err := remove(f, m, f.size); err != nil {
			return err
		}
		return f.awaitCollection()
	})
	return []*suite{{subject: "Presence", layout: ", all removed", open: open, add: add, cases: []testCase{removeAll}}, {
		subject: "Presence", open: open, add: add,
		watch: watchOf(M.Watch, func(c model.PresenceChange[string]) bool { return c.More }),
		cases: []testCase{
			read("Get", func(f *fixture, m M) { m.Get(f.anyKey()) }),
			read("Len", func(_ *fixture, m M) { m.Len() }),
			scan2("All", M.All),
			scan2("List", M.List),
			write("Set", func(f *fixture, m M) error { return m.Set(f.ctx, value) }),
			write("TrySet", func(f *fixture, m M) error { return m.TrySet(f.ctx, value) }),
			once("Delete", func(f *fixture, m M) error { return m.Delete(f.ctx) }),
			tend,
			// These come last, because the simulated values do not survive them.
			detachCase,
			attachCase,
		},
	}}
}

// The large list and text are filled at random positions, so that nearly every element is an update
// of its own.

func listSuites() []*suite {
	type M = *model.List[string]
	open := func() model.Handle { return new(model.List[string]) }
	watch := watchOf(M.Watch, func(c model.ListChange[string]) bool { return c.More })
	large := &suite{
		subject: "List", open: open, watch: watch, reattach: true,
		add: func(f *fixture, i int) error { return f.handle.(M).Insert(f.ctx, name, f.rng.IntN(i+1), value) },
		cases: []testCase{
			read("Get", func(f *fixture, m M) { m.Get(name, f.anyIndex()) }),
			read("Len", func(_ *fixture, m M) { m.Len(name) }),
			read("Cursor", func(f *fixture, m M) { m.Cursor(name, f.anyIndex()) }),
			read("Index", func(f *fixture, m M) { m.Index(name, m.Cursor(name, f.anyIndex())) }),
			scan2("All", func(m M) iter.Seq2[int, string] { return m.All(name) }),
			write("Insert", func(f *fixture, m M) error { return m.Insert(f.ctx, name, f.anyIndex(), value) }),
			write("TryInsert", func(f *fixture, m M) error { return m.TryInsert(f.ctx, name, f.anyIndex(), value) }),
			write("Append", func(f *fixture, m M) error { return m.Append(f.ctx, name, value) }),
			write("Move", func(f *fixture, m M) error { return m.Move(f.ctx, name, f.anyIndex(), f.anyIndex()) }),
			write("Replace", func(f *fixture, m M) error { return m.Replace(f.ctx, name, f.anyIndex(), 1, value) }),
			write("Remove", func(f *fixture, m M) error { return m.Remove(f.ctx, name, f.anyIndex(), 1) }),
			once("Delete", func(f *fixture, m M) error { return m.Delete(f.ctx, name) }),
			once("Tend", func(f *fixture, m M) error { return m.Tend(f.ctx) }),
		},
	}
	many := &suite{
		subject: "List", layout: manyNames, open: open, watch: watch,
		add:   func(f *fixture, i int) error { return f.handle.(M).Append(f.ctx, key(i), value) },
		cases: []testCase{scan("Names", M.Names), scan2("List", M.List)},
	}
	return []*suite{large, many}
}

func textSuites() []*suite {
	type M = *model.Text
	open := func() model.Handle { return new(model.Text) }
	watch := watchOf(M.Watch, func(c model.TextChange) bool { return c.More })
	large := &suite{
		subject: "Text", open: open, watch: watch, reattach: true,
		add: func(f *fixture, i int) error { return f.handle.(M).Insert(f.ctx, name, f.rng.IntN(i+1), "x") },
		cases: []testCase{
			once("Get", func(_ *fixture, m M) error { m.Get(name); return nil }),
			once("Slice", func(f *fixture, m M) error { m.Slice(name, 1, f.size/2); return nil }),
			read("Len", func(_ *fixture, m M) { m.Len(name) }),
			read("Cursor", func(f *fixture, m M) { m.Cursor(name, f.anyIndex()) }),
			read("Index", func(f *fixture, m M) { m.Index(name, m.Cursor(name, f.anyIndex())) }),
			write("Insert", func(f *fixture, m M) error { return m.Insert(f.ctx, name, f.anyIndex(), value) }),
			write("TryInsert", func(f *fixture, m M) error { return m.TryInsert(f.ctx, name, f.anyIndex(), value) }),
			write("Move", func(f *fixture, m M) error { return m.Move(f.ctx, name, f.anyIndex(), 10, f.anyIndex()) }),
			write("Replace", func(f *fixture, m M) error { return m.Replace(f.ctx, name, f.anyIndex(), 1, value) }),
			write("Remove", func(f *fixture, m M) error { return m.Remove(f.ctx, name, f.anyIndex(), 1) }),
			once("Delete", func(f *fixture, m M) error { return m.Delete(f.ctx, name) }),
			once("Tend", func(f *fixture, m M) error { return m.Tend(f.ctx) }),
		},
	}
	many := &suite{
		subject: "Text", layout: manyNames, open: open,
		add:   func(f *fixture, i int) error { return f.handle.(M).Insert(f.ctx, key(i), 0, value) },
		cases: []testCase{scan2("All", M.All), scan2("List", M.List)},
	}
	return []*suite{large, many}
}

//go:build long || race

package virtual

import (
	"context"
	"errors"
	"iter"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/gossiptest"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/node/parts"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/testhook"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/sealed"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

const briefTTL = 100 * time.Millisecond

// ttlData has one model of each type with TTLs. In each, "dead" has briefTTL, and "live" a minute.
// The counter "mixed" has 1 that lasts, and 100 with briefTTL.
type ttlData struct {
	ctx      context.Context
	node     *gossip.Node
	m        model.Map[string]
	set      model.Set[string]
	counter  model.Counter
	register model.Register[string]
	sealed   *sealed.Map[string]
	other    model.Map[string] // has only "live"
}

type expiringHandle interface {
	model.Handle
	model.Expirer
}

// An expiringWrapper stands for a custom model, which knows only of the calls of Expire.
type expiringWrapper struct{ expiringHandle }

func newTTLData(t *testing.T, node *gossip.Node, isWrapped bool) *ttlData {
	d := &ttlData{ctx: t.Context(), node: node}
	handles := map[string]expiringHandle{"map": &d.m, "set": &d.set, "counter": &d.counter, "register": &d.register, "other": &d.other}
	for space, h := range handles {
		if isWrapped {
			h = &expiringWrapper{h}
		}
		fixture.Must(t, node.Attach(space, h))
	}
	keys, err := sealed.NewKeyring(make([]byte, 32))
	fixture.Must(t, err)
	d.sealed, err = sealed.Attach[string](node, "sealed", keys, nil)
	fixture.Must(t, err)

	fixture.Must(t, errors.Join(d.other.SetTTL(d.ctx, "live", "v", time.Minute), d.counter.Add(d.ctx, "mixed", 1)))
	for key, ttl := range map[string]time.Duration{"dead": briefTTL, "live": time.Minute} {
		fixture.Must(t, errors.Join(
			d.m.SetTTL(d.ctx, key, "v", ttl), d.sealed.SetTTL(d.ctx, key, "v", ttl), d.register.SetTTL(d.ctx, key, "v", ttl),
			d.set.AddTTL(d.ctx, key, ttl, "v"), d.counter.AddTTL(d.ctx, key, 1, ttl)))
	}
	fixture.Must(t, d.counter.AddTTL(d.ctx, "mixed", 100, briefTTL))
	d.m.GetShared("dead")
	return d
}

func countOf[V any](all iter.Seq[V]) int { return len(slices.Collect(all)) }

func countPairs[K, V any](all iter.Seq2[K, V]) (n int) {
	for range all {
		n++
	}
	return n
}

// countFound returns the number of entries that the debug page lists.
func countFound(m model.Lister, pageSize int) (n int) {
	model.Search(m, "", pageSize, 10, func(string, any, *model.Update) bool {
		n++
		return true
	})
	return n
}

// initialState returns the changes of a new watch before its StateEnd marker.
func initialState[C any](watch func(context.Context, model.WatchConfig) iter.Seq[C], isEnd func(C) bool) (all []C) {
	for c := range watch(context.Background(), model.WatchConfig{State: true, StateEnd: true}) {
		if isEnd(c) {
			break
		}
		all = append(all, c)
	}
	return all
}

var errFound = errors.New("found a value")

func refuseIfFound(_ string, ok bool) error {
	if ok {
		return errFound
	}
	return nil
}

// markIfFound is the function of an Update.
func markIfFound(old string, _ bool) string { return old + "+" }

type ttlCallKind int

const (
	lockFreeRead ttlCallKind = iota // a wrapped map's follows the calls of Expire
	lockedRead
	countingRead // it may make the node expire the overdue values
	readingWrite
)

// ttlCalls has each call that could see an expired value. Its function reports whether the call
// gave the result that is right once briefTTL has passed.
var ttlCalls = []struct {
	name    string
	kind    ttlCallKind
	isRight func(d *ttlData) bool
}{
	{"Map.Get", lockFreeRead, func(d *ttlData) bool { _, ok := d.m.Get("dead"); return !ok }},
	{"Map.GetShared", lockFreeRead, func(d *ttlData) bool { _, ok := d.m.GetShared("dead"); return !ok }},
	{"Map.GetWithExpiry", lockFreeRead, func(d *ttlData) bool { _, _, ok := d.m.GetWithExpiry("dead"); return !ok }},
	{"Map.Lookup", lockFreeRead, func(d *ttlData) bool { _, ok, _ := d.m.Lookup("dead"); return !ok }},
	{"Map.GetAll", lockedRead, func(d *ttlData) bool { return len(d.m.GetAll("dead", "live")) == 1 }},
	{"Map.GetAll of many", lockedRead, func(d *ttlData) bool { return len(d.m.GetAll(slices.Repeat([]string{"dead", "live"}, 600)...)) == 1 }},
	{"Map.All", lockedRead, func(d *ttlData) bool { return countPairs(d.m.All()) == 1 }},
	{"Map.Prefix", lockedRead, func(d *ttlData) bool { return countPairs(d.m.Prefix("d")) == 0 }},
	{"Map.From", lockedRead, func(d *ttlData) bool { return countPairs(d.m.From("", "")) == 1 }},
	{"Map.Keys", lockedRead, func(d *ttlData) bool { return countOf(d.m.Keys("")) == 1 }},
	{"Map.List", lockedRead, func(d *ttlData) bool { return countPairs(d.m.List()) == 1 }},
	{"Map.Len", countingRead, func(d *ttlData) bool { return d.m.Len() == 1 }},
	{"Map.Len of another space", lockedRead, func(d *ttlData) bool { return d.other.Len() == 1 }},
	{"Map.Watch", countingRead, func(d *ttlData) bool {
		return len(initialState(d.m.Watch, func(c model.MapChange[string]) bool { return c.StateEnd })) == 1
	}},
	{"Map.Create", readingWrite, func(d *ttlData) bool { return d.m.Create(d.ctx, "dead", "w") == nil }},
	{"Map.SetIf", readingWrite, func(d *ttlData) bool { return d.m.SetIf(d.ctx, "dead", "w", 0, refuseIfFound) == nil }},
	{"Map.DeleteIf", readingWrite, func(d *ttlData) bool { return d.m.DeleteIf(d.ctx, "dead", refuseIfFound) == nil }},
	{"Map.CompareAndSet", readingWrite, func(d *ttlData) bool {
		return errors.Is(d.m.CompareAndSet(d.ctx, "dead", "v", "w"), model.ErrChanged)
	}},
	{"Map.Update", readingWrite, func(d *ttlData) bool {
		return d.m.Update(d.ctx, "dead", markIfFound) == nil && d.m.GetAll("dead")["dead"] == "+"
	}},
	{"MapEdit.Get", readingWrite, func(d *ttlData) bool {
		return d.m.Edit(d.ctx, func(e *model.MapEdit[string]) error { return refuseIfFound(e.Get("dead")) }) == nil
	}},
	{"MapEdit.Set", readingWrite, func(d *ttlData) bool {
		err := d.m.Edit(d.ctx, func(e *model.MapEdit[string]) error { return e.Set("dead", "v") })
		_, expires, ok := d.m.GetWithExpiry("dead")
		return err == nil && ok && expires.IsZero()
	}},

	{"the check of Explain and the debug page", lockedRead, func(d *ttlData) bool {
		u := &model.Update{Expires: clock.TimestampOf(time.Now())}
		hasExpired, _ := parts.Of(d.node).ExpiryCheck("map")(u)
		return hasExpired
	}},

	{"sealed.Get", lockFreeRead, func(d *ttlData) bool { _, ok, _ := d.sealed.Get("dead"); return !ok }},
	{"sealed.GetAll", lockedRead, func(d *ttlData) bool { all, _ := d.sealed.GetAll("dead", "live"); return len(all) == 1 }},
	{"sealed.All", lockedRead, func(d *ttlData) bool { return countPairs(d.sealed.All()) == 1 }},
	{"sealed.Len", countingRead, func(d *ttlData) bool { return d.sealed.Len() == 1 }},
	{"sealed.Create", readingWrite, func(d *ttlData) bool { return d.sealed.Create(d.ctx, "dead", "w") == nil }},
	{"sealed.SetIf", readingWrite, func(d *ttlData) bool { return d.sealed.SetIf(d.ctx, "dead", "w", 0, refuseIfFound) == nil }},

	{"Set.Contains", lockedRead, func(d *ttlData) bool { return !d.set.Contains("dead", "v") && d.set.Contains("live", "v") }},
	{"Set.Len", lockedRead, func(d *ttlData) bool { return d.set.Len("dead") == 0 && d.set.Len("live") == 1 }},
	{"Set.All", lockedRead, func(d *ttlData) bool { return countOf(d.set.All("dead")) == 0 }},
	{"Set.Names", countingRead, func(d *ttlData) bool { return countOf(d.set.Names()) == 1 }},
	{"Set.List", countingRead, func(d *ttlData) bool { return countPairs(d.set.List()) == 1 }},
	{"Search of a Set", countingRead, func(d *ttlData) bool { return countFound(&d.set, 10) == 1 }},
	{"long Search of a Set", countingRead, func(d *ttlData) bool { return countFound(&d.set, 5000) == 1 }},
	{"Search of a Map", lockedRead, func(d *ttlData) bool { return countFound(&d.m, 10) == 1 }},
	{"Search of a Counter", lockedRead, func(d *ttlData) bool { return countFound(&d.counter, 10) == 2 }},
	{"Search of a Register", lockedRead, func(d *ttlData) bool { return countFound(&d.register, 10) == 1 }},
	{"Set.Watch", lockedRead, func(d *ttlData) bool {
		return len(initialState(d.set.Watch, func(c model.SetChange[string]) bool { return c.StateEnd })) == 1
	}},

	{"Counter.Value", lockedRead, func(d *ttlData) bool { return d.counter.Value("dead") == 0 && d.counter.Value("mixed") == 1 }},
	{"Counter.Len", countingRead, func(d *ttlData) bool { return d.counter.Len() == 2 }},
	{"Counter.All", lockedRead, func(d *ttlData) bool {
		var values []int64
		for _, v := range d.counter.All() {
			values = append(values, v)
		}
		return slices.Equal(values, []int64{1, 1})
	}},
	{"Counter.Watch", lockedRead, func(d *ttlData) bool {
		all := initialState(d.counter.Watch, func(c model.CounterChange) bool { return c.StateEnd })
		return len(all) == 2 && all[1].Value == 1
	}},
	{"Counter.AddTTL", readingWrite, func(d *ttlData) bool {
		return d.counter.AddTTL(d.ctx, "mixed", 2, time.Hour) == nil && d.counter.Value("mixed") == 3
	}},
	{"Counter.AddIf", readingWrite, func(d *ttlData) bool {
		n, err := d.counter.AddIf(d.ctx, "dead", 2, 0, func(old int64) error { return refuseIfFound("", old != 0) })
		return err == nil && n == 2
	}},

	{"Register.Get", lockedRead, func(d *ttlData) bool { _, ok := d.register.Get("dead"); return !ok }},
	{"Register.Values", lockedRead, func(d *ttlData) bool { return len(d.register.Values("dead")) == 0 }},
	{"Register.All", lockedRead, func(d *ttlData) bool { return countPairs(d.register.All()) == 1 }},
	{"Register.Len", countingRead, func(d *ttlData) bool { return d.register.Len() == 1 }},
	{"Register.Watch", lockedRead, func(d *ttlData) bool {
		return len(initialState(d.register.Watch, func(c model.RegisterChange[string]) bool { return c.StateEnd })) == 1
	}},
	{"Register.Update", readingWrite, func(d *ttlData) bool {
		found := -1
		err := d.register.Update(d.ctx, "dead", func(values []string) string { found = len(values); return "w" })
		return err == nil && found == 0
	}},
	{"Register.DeleteIf", readingWrite, func(d *ttlData) bool {
		return d.register.DeleteIf(d.ctx, "dead", func(values []string) error { return refuseIfFound("", len(values) > 0) }) == nil
	}},
}

// steppedClock is a wall clock that a test can set ahead.
type steppedClock struct{ ahead atomic.Int64 }

func (c *steppedClock) Shows(now time.Time) time.Time { return now.Add(time.Duration(c.ahead.Load())) }

// startPaused returns data whose brief TTLs have ended while the engine expires nothing, because
// its wall clock has jumped past all TTLs and no peer has explained that.
func startPaused(t *testing.T, isWrapped bool) *ttlData {
	var wall steppedClock
	c := gossiptest.StartWith(t, func(name string) (cfg gossip.Config) {
		if name == "a" {
			testhook.SetClock(&cfg, &wall)
		}
		return cfg
	}, "a", "b")
	time.Sleep(3 * time.Second) // the nodes compare their clocks
	d := newTTLData(t, c.Node("a"), isWrapped)
	synctest.Wait()
	c.Partition([]string{"a"}, []string{"b"})
	wall.ahead.Store(int64(time.Hour))
	time.Sleep(briefTTL + time.Millisecond)
	return d
}

// startClosed returns data whose brief TTLs have ended since its node was closed.
func startClosed(t *testing.T, isWrapped bool) *ttlData {
	d := newTTLData(t, gossiptest.Start(t, "a").Node("a"), isWrapped)
	fixture.Must(t, d.node.Close())
	time.Sleep(briefTTL + time.Millisecond)
	return d
}

func (d *ttlData) nextExpiry() (next clock.Timestamp) {
	testhook.ReadEngine(d.node, func(e *engine.Engine) { next = e.NextExpiry() })
	return next
}

func TestNoCallSeesExpiredValue(t *testing.T) {
	t.Parallel()
	for _, state := range []struct {
		name                string
		start               func(*testing.T, bool) *ttlData
		isWrapped, isClosed bool
	}{
		{name: "paused", start: startPaused},
		{name: "paused and wrapped", start: startPaused, isWrapped: true},
		{name: "closed", start: startClosed, isClosed: true},
		{name: "closed and wrapped", start: startClosed, isClosed: true, isWrapped: true},
	} {
		for _, call := range ttlCalls {
			if (state.isClosed && call.kind == readingWrite) || (state.isWrapped && call.kind == lockFreeRead) {
				continue
			}
			t.Run(state.name+"/"+call.name, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					d := state.start(t, state.isWrapped)
					next := d.nextExpiry()
					if next > clock.TimestampOf(time.Now()) {
						t.Fatal("the engine has expired the values by itself")
					}

					if !call.isRight(d) {
						t.Error("the call saw an expired value, or missed a live one")
					}
					mayExpire := state.isWrapped || call.kind == countingRead
					if !mayExpire && d.nextExpiry() != next {
						t.Error("the call waited for the engine to expire values")
					}
					if _, ok := d.m.Get("live"); !ok {
						t.Error("a value expired early")
					}
				})
			})
		}
	}
}

// This test uses real time, because a goroutine that waits for a lock stops the clock of a bubble.
func TestNoCallSeesExpiredValueOnBusyNode(t *testing.T) {
	t.Parallel()
	var wg sync.WaitGroup
	defer wg.Wait()
	for _, call := range ttlCalls {
		d := newTTLData(t, fixture.StartAlone(t, "a").Node, false)
		check := func() {
			if !call.isRight(d) {
				t.Errorf("%s saw an expired value, or missed a live one", call.name)
			}
		}
		wg.Go(func() {
			err := d.other.Update(d.ctx, "live", func(old string, _ bool) string {
				time.Sleep(briefTTL + 10*time.Millisecond)
				if call.kind == lockFreeRead {
					check() // it would deadlock if it waited
				} else {
					wg.Go(check)
				}
				return old
			})
			if err != nil {
				t.Error(err)
			}
		})
	}
}

// A value that expires during an edit must not become permanent.
func TestEditKeepsExpiryOfValueThatItFound(t *testing.T) {
	t.Parallel()
	n := fixture.StartAlone(t, "a")
	fixture.Must(t, n.Map.SetTTL(t.Context(), "k", "v", briefTTL))
	fixture.Must(t, n.Map.Edit(t.Context(), func(e *model.MapEdit[string]) error {
		old, ok := e.Get("k")
		if !ok {
			return nil
		}
		time.Sleep(briefTTL + 10*time.Millisecond)
		return e.Set("k", old+"+")
	}))
	if v, expires, ok := n.Map.GetWithExpiry("k"); ok && expires.IsZero() {
		t.Errorf("the value %q no longer expires", v)
	}
}

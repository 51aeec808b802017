//go:build long

package sizing

import (
	"context"
	"fmt"
	"iter"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// A dataType gives the data types a common interface. An item is a string of itemSize bytes, which is the
// key if the type has keys. Only sets, lists, and texts use the name of the collection.
type dataType struct {
	model  model.Handle
	add    func(collection, item string) error
	addTTL func(collection, item string) error   // nil if the type has no TTLs
	remove func(collection, oldest string) error // nil if it has
	watch  func(onChange func())

	hasCollections bool
}

const itemSize = 16

func item(i int) string { return fmt.Sprintf("%0*d", itemSize, i) }

func each[T any](changes iter.Seq[T], f func()) {
	for range changes {
		f()
	}
}

func newDataType(ctx context.Context, name string) dataType {
	all := model.WatchConfig{State: true}
	switch name {
	case "Map":
		m := new(model.Map[string])
		return dataType{
			model:  m,
			add:    func(_, item string) error { return m.Set(ctx, item, "") },
			addTTL: func(_, item string) error { return m.SetTTL(ctx, item, "", ttl) },
			watch:  func(f func()) { each(m.Watch(ctx, all), f) },
		}
	case "Register":
		m := new(model.Register[string])
		return dataType{
			model:  m,
			add:    func(_, item string) error { return m.Set(ctx, item, "") },
			addTTL: func(_, item string) error { return m.SetTTL(ctx, item, "", ttl) },
			watch:  func(f func()) { each(m.Watch(ctx, all), f) },
		}
	case "Set":
		m := new(model.Set[string])
		return dataType{
			model:  m,
			add:    func(set, item string) error { return m.Add(ctx, set, item) },
			addTTL: func(set, item string) error { return m.AddTTL(ctx, set, ttl, item) },
			watch:  func(f func()) { each(m.Watch(ctx, all), f) },

			hasCollections: true,
		}
	case "Counter":
		m := new(model.Counter)
		return dataType{
			model:  m,
			add:    func(_, item string) error { return m.Add(ctx, item, 1) },
			addTTL: func(_, item string) error { return m.AddTTL(ctx, item, 1, ttl) },
			watch:  func(f func()) { each(m.Watch(ctx, all), f) },
		}
	case "Log":
		m := new(model.Log[string])
		return dataType{
			model:  m,
			add:    func(_, item string) error { return m.Append(ctx, item) },
			remove: func(_, _ string) error { return m.TruncateBefore(ctx, time.Now().Add(-ttl)) },
			watch:  func(f func()) { each(m.Watch(ctx, clock.Vector{}), f) },
		}
	case "PresenceMap":
		m := new(model.PresenceMap[string])
		return dataType{
			model:  m,
			add:    func(_, item string) error { return m.Set(ctx, item, "") },
			remove: func(_, item string) error { return m.Delete(ctx, item) },
			watch:  func(f func()) { each(m.Watch(ctx, all), f) },
		}
	case "List":
		m := new(model.List[string])
		return dataType{
			model:  m,
			add:    func(list, item string) error { return m.Append(ctx, list, item) },
			remove: func(list, _ string) error { return m.Remove(ctx, list, 0, 1) },
			watch:  func(f func()) { each(m.Watch(ctx, all), f) },

			hasCollections: true,
		}
	case "Text":
		m := new(model.Text)
		return dataType{
			model:  m,
			add:    func(text, item string) error { return m.Insert(ctx, text, m.Len(text), item) },
			remove: func(text, _ string) error { return m.Remove(ctx, text, 0, itemSize) },
			watch:  func(f func()) { each(m.Watch(ctx, all), f) },

			hasCollections: true,
		}
	}
	panic("unknown data type " + name)
}

// items is the number of items from which an overhead is computed.
const items = 10_000

// TestOverheads checks the manual's table without the rule's factors, which would hide an error in it.
func TestOverheads(t *testing.T) {
	for name, want := range ReadRule(t).Types {
		runCluster(t, name, func(c *cluster) {
			c.startBare(c.net, "a")
			attach := func(space string) dataType {
				d := newDataType(c.t.Context(), name)
				fixture.Must(c.t, c.nodes["a"].Attach(space, d.model))
				return d
			}
			fill := func(add func(collection, item string) error) {
				for i := range items {
					fixture.Must(c.t, add("c", item(i)))
				}
			}

			d := attach("plain")
			plain := growthPerItem(func() { fill(d.add) })
			c.checkOverhead("an item", plain-itemSize, want.Item)
			c.checkOverhead("a watch", growthPerItem(func() { go d.watch(func() {}) }), want.Watch)

			stalled := attach("stalled")
			go stalled.watch(func() { <-c.t.Context().Done() })
			fixture.Must(c.t, stalled.add("c", "first"))
			c.checkOverhead("a waiting change", growthPerItem(func() { fill(stalled.add) })-plain, c.rule.Change)

			if d.hasCollections {
				many := attach("many")
				addToOwn := func(_, item string) error { return many.add(item, item) }
				size := growthPerItem(func() { fill(addToOwn) })
				c.checkOverhead("an item in its own collection", size-2*itemSize, want.Item+c.rule.Collection)
				c.checkOverhead("a watch of such items", growthPerItem(func() { go many.watch(func() {}) }), want.Watch)
			}
			if d.addTTL != nil {
				size := growthPerItem(func() { fill(attach("ttl").addTTL) })
				c.checkOverhead("an item with a TTL", size-itemSize, want.Item+c.rule.TTL)
			}
		})
	}
}

func growthPerItem(f func()) int {
	before := liveHeap()
	f()
	time.Sleep(time.Second)
	return (liveHeap() - before) / items
}

func (c *cluster) checkOverhead(subject string, got, want int) {
	c.t.Logf("%s: %d bytes", subject, got)
	if got > want {
		c.t.Errorf("the overhead of %s is %d bytes, but the manual says %d", subject, got, want)
	}
}

// TestHeapOfEachType replaces small items continually, in a healthy cluster and then after a crash.
func TestHeapOfEachType(t *testing.T) {
	const perSecond = 100
	const live = perSecond * int(ttl/time.Second)
	for name, overhead := range ReadRule(t).Types {
		runCluster(t, name, func(c *cluster) {
			var writer dataType // of the node that starts last
			c.newModel = func() model.Handle {
				writer = newDataType(c.t.Context(), name)
				return writer.model
			}
			c.rule.Fixed /= 2 // stricter than the manual, so that fewer items show a leak
			c.start("sick")
			c.start("b")
			c.start("a")
			size := itemSize + overhead.Item
			c.workload = func() {
				for i := c.seconds * perSecond; i < (c.seconds+1)*perSecond; i++ {
					if writer.addTTL != nil {
						fixture.Must(c.t, writer.addTTL("c", item(i)))
						c.ledger.Add(size+c.rule.TTL, ttl)
						continue
					}
					fixture.Must(c.t, writer.add("c", item(i)))
					c.ledger.Add(size, ttl)
					if i >= live {
						fixture.Must(c.t, writer.remove("c", item(i-live)))
						if c.nodes["sick"] == nil {
							c.ledger.Hold(overhead.Item + c.rule.TTL)
						}
					}
				}
			}
			c.run(time.Minute)
			c.crash("sick")
			c.run(outage)
			writer = dataType{} // it would keep node a in memory
			c.checkEachHeap()
		})
	}
}

// TestHeapOfQueue deletes each key soon after writing it, so the held tombstones are almost all of the heap.
func TestHeapOfQueue(t *testing.T) {
	const perSecond = 200
	runCluster(t, "crash", func(c *cluster) {
		c.newModel = func() model.Handle { return new(model.Map[string]) }
		c.start("sick")
		c.start("b")
		c.start("a")
		size := itemSize + c.rule.Types["Map"].Item
		c.workload = func() {
			jobs := c.nodes["a"].model.(*model.Map[string])
			for i := c.seconds * perSecond; i < (c.seconds+1)*perSecond; i++ {
				fixture.Must(c.t, jobs.Set(c.t.Context(), item(i), ""))
				c.ledger.Add(size, time.Second)
				fixture.Must(c.t, jobs.Delete(c.t.Context(), item(i)))
				c.ledger.Write(size)
				c.ledger.Hold(size + c.rule.TTL)
			}
		}
		c.crash("sick")
		c.run(3 * outage) // the hold ends after two thirds of that
		c.checkEachHeap()
	})
}

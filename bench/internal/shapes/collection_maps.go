package shapes

import (
	"context"
	"fmt"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/sealed"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// space is the name of the space of a collection that has only one.
const space = "data"

// An attachFunc attaches a new collection to a node. Its goroutines, if any, end with the node.
type attachFunc func(ctx context.Context, n *node) (collection, error)

// plainMap stores each record as a key of a Map. It writes a batch with an edit.
type plainMap struct{ m model.Map[string] }

func attachMap(_ context.Context, n *node) (collection, error) {
	c := new(plainMap)
	return c, n.Attach(space, &c.m)
}

// attachQuota attaches a map whose quota is never reached.
func attachQuota(_ context.Context, n *node) (collection, error) {
	c := new(plainMap)
	return c, n.AttachWith(space, &c.m, gossip.SpaceConfig{MaxKeys: 2 * maxItems, MaxBytes: 2 * maxItems * itemSize})
}

// attachWatched attaches a map with up to 4,096 watches, each of which matches one key in 4,096.
func attachWatched(watches int) attachFunc {
	return func(ctx context.Context, n *node) (collection, error) {
		c := new(plainMap)
		if err := n.Attach(space, &c.m); err != nil {
			return nil, err
		}

		for i := range watches {
			changes := c.m.Watch(ctx, model.WatchConfig{Prefix: fmt.Sprintf("%03x", i)})
			n.watchers.Go(func() { changes(func(model.MapChange[string]) bool { return true }) })
		}
		return c, nil
	}
}

func (c *plainMap) put(ctx context.Context, records []record) error {
	if len(records) == 1 {
		return c.m.Set(ctx, records[0].key(), records[0].value())
	}
	return c.m.Edit(ctx, func(e *model.MapEdit[string]) error {
		for _, r := range records {
			if err := e.Set(r.key(), r.value()); err != nil {
				return err
			}
		}
		return nil
	})
}

func (c *plainMap) thin(ctx context.Context, records []record, step int) ([]record, error) {
	return thinEach(records, step, func(_ int, r record) error { return c.m.Delete(ctx, r.key()) })
}

func (c *plainMap) check(want []record) error { return checkEach(want, c.m.Len(), c.has) }

func (c *plainMap) has(r record) bool {
	value, _ := c.m.Get(r.key())
	return value == r.value()
}

// expiringMap gives each key its own TTL, which outlasts the benchmark.
type expiringMap struct{ plainMap }

func attachExpiring(_ context.Context, n *node) (collection, error) {
	c := new(expiringMap)
	return c, n.Attach(space, &c.m)
}

func (c *expiringMap) put(ctx context.Context, records []record) error {
	r := records[0]
	const prime = 7919 // makes the order of expiry differ from the order of writing
	extra := time.Duration(r.number%3600*prime%3600) * time.Second
	return c.m.SetTTL(ctx, r.key(), r.value(), time.Hour+extra)
}

// spreadMaps assigns the records to many spaces in turn.
type spreadMaps []plainMap

func attachSpaces(count int) attachFunc {
	return func(_ context.Context, n *node) (collection, error) {
		c := make(spreadMaps, count)
		for i := range c {
			if err := n.Attach(fmt.Sprint(space, i), &c[i].m); err != nil {
				return nil, err
			}
		}
		return c, nil
	}
}

func (c spreadMaps) of(r record) *plainMap { return &c[r.number%len(c)] }

func (c spreadMaps) put(ctx context.Context, records []record) error {
	return c.of(records[0]).put(ctx, records)
}

func (c spreadMaps) thin(ctx context.Context, records []record, step int) ([]record, error) {
	return thinEach(records, step, func(_ int, r record) error { return c.of(r).m.Delete(ctx, r.key()) })
}

func (c spreadMaps) check(want []record) error {
	length := 0
	for i := range c {
		length += c[i].m.Len()
	}
	return checkEach(want, length, func(r record) bool { return c.of(r).has(r) })
}

// sealedMap encrypts its values.
type sealedMap struct{ m *sealed.Map[string] }

func attachSealed(_ context.Context, n *node) (collection, error) {
	keys, err := sealed.NewKeyring([]byte("a key of 32 bytes, but no secret"))
	if err != nil {
		return nil, err
	}
	m, err := sealed.Attach[string](n.Node, space, keys, nil)
	return sealedMap{m}, err
}

func (c sealedMap) put(ctx context.Context, records []record) error {
	return c.m.Set(ctx, records[0].key(), records[0].value())
}

func (c sealedMap) thin(ctx context.Context, records []record, step int) ([]record, error) {
	return thinEach(records, step, func(_ int, r record) error { return c.m.Delete(ctx, r.key()) })
}

func (c sealedMap) check(want []record) error {
	return checkEach(want, c.m.Len(), func(r record) bool {
		value, _, err := c.m.Get(r.key())
		return err == nil && value == r.value()
	})
}

// presenceMap stores each record as an entry of the writer in a PresenceMap.
type presenceMap struct{ m model.PresenceMap[string] }

func attachPresence(_ context.Context, n *node) (collection, error) {
	c := new(presenceMap)
	return c, n.Attach(space, &c.m)
}

func (c *presenceMap) put(ctx context.Context, records []record) error {
	return c.m.Set(ctx, records[0].key(), records[0].value())
}

func (c *presenceMap) thin(ctx context.Context, records []record, step int) ([]record, error) {
	return thinEach(records, step, func(_ int, r record) error { return c.m.Delete(ctx, r.key()) })
}

func (c *presenceMap) check(want []record) error {
	return checkEach(want, c.m.Len(), func(r record) bool {
		for _, value := range c.m.Get(r.key()) {
			return value == r.value()
		}
		return false
	})
}

package shapes

import (
	"bytes"
	"cmp"
	"context"

	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// customMap is a last-writer-wins map, written as a program would write its own model. It
// implements none of the optional interfaces.
type customMap struct {
	host   model.Host
	latest map[string]*model.Update
}

func attachCustom(_ context.Context, n *node) (collection, error) {
	c := &customMap{latest: map[string]*model.Update{}}
	return c, n.Attach(space, c)
}

// Bind implements model.Handle.
func (c *customMap) Bind(h model.Host) error {
	c.host = h
	return nil
}

// Supersedes implements model.Model.
func (c *customMap) Supersedes(a, b *model.Update) bool {
	isLater := cmp.Or(cmp.Compare(a.Time, b.Time), a.Compare(b.Dot)) > 0
	return isLater && bytes.Equal(a.Key, b.Key)
}

// Apply implements model.Model.
func (c *customMap) Apply(u *model.Update) model.Effect {
	old := c.latest[string(u.Key)]
	switch {
	case old == nil:
		c.latest[string(u.Key)] = u
		return model.Effect{}
	case old.Dot == u.Dot:
		return model.Effect{}
	case !c.Supersedes(u, old):
		return model.Effect{Redundant: true}
	}

	c.latest[string(u.Key)] = u
	return model.Effect{Superseded: []*model.Update{old}}
}

// Discard implements model.Model.
func (c *customMap) Discard(u *model.Update) {
	if old := c.latest[string(u.Key)]; old != nil && old.Dot == u.Dot {
		delete(c.latest, string(u.Key))
	}
}

func (c *customMap) write(ctx context.Context, d model.Draft) error {
	return c.host.Write(ctx, true, func(tx *model.Tx) error {
		tx.Put(d)
		return nil
	})
}

func (c *customMap) put(ctx context.Context, records []record) error {
	return c.write(ctx, model.Draft{Key: []byte(records[0].key()), Value: []byte(records[0].value())})
}

func (c *customMap) thin(ctx context.Context, records []record, step int) ([]record, error) {
	return thinEach(records, step, func(_ int, r record) error {
		return c.write(ctx, model.Draft{Kind: model.Tombstone, Key: []byte(r.key())})
	})
}

func (c *customMap) check(want []record) error {
	defer c.host.RUnlock(c.host.RLock())

	length := 0
	for _, u := range c.latest {
		if u.Kind != model.Tombstone {
			length++
		}
	}
	return checkEach(want, length, func(r record) bool {
		u := c.latest[r.key()]
		return u != nil && string(u.Value) == r.value()
	})
}

//go:build long

package split

import (
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"maps"
	"slices"
	"strings"
	"testing/synctest"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/blob"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// A bag presents a data type as a collection of items, so that one script covers all types.
type bag interface {
	put(ctx context.Context, item string) error
	remove(ctx context.Context, item string) error
	items(ctx context.Context) []string
}

func (n *node) attachBags() error {
	var (
		m, inGroup mapBag
		set        setBag
		counter    counterBag
		register   registerBag
		list       listBag
		text       textBag
	)
	n.bags = map[string]bag{
		"map": &m, "set": &set, "counter": &counter, "register": &register, "list": &list, "text": &text,
		"group": &inGroup, "blob": blobBag{n.blobs},
	}
	return errors.Join(
		n.Attach("map", &m.m),
		n.Attach("set", &set.m),
		n.Attach("counter", &counter.m),
		n.Attach("register", &register.m),
		n.Attach("list", &list.m),
		n.Attach("text", &text.m),
		n.group.Attach("map", &inGroup.m),
	)
}

// put adds an item to all bags of a node.
func (c *cluster) put(n *node, item string) {
	c.t.Helper()
	c.change(n, bag.put, item)
}

// remove removes an item from all bags of a node.
func (c *cluster) remove(n *node, item string) {
	c.t.Helper()
	c.change(n, bag.remove, item)
}

// change makes the same change to all bags of a node.
func (c *cluster) change(n *node, apply func(bag, context.Context, string) error, item string) {
	c.t.Helper()
	for _, kind := range keys(maps.All(n.bags)) {
		// The list and the text read an index and then write at it, so no update may arrive in between.
		synctest.Wait()
		c.must(apply(n.bags[kind], c.ctx(), item))
	}
}

// checkItems checks all bags of all nodes.
func (c *cluster) checkItems(want []string) {
	c.t.Helper()
	slices.Sort(want)
	for _, n := range c.nodes() {
		for kind, b := range n.bags {
			got := b.items(c.ctx())
			slices.Sort(got)
			if !slices.Equal(got, want) {
				c.t.Errorf("the %s of %s has %q, want %q", kind, n.name, got, want)
			}
		}
	}
}

func keys[V any](all iter.Seq2[string, V]) []string {
	return slices.Sorted(maps.Keys(maps.Collect(all)))
}

type mapBag struct{ m model.Map[string] }

func (b *mapBag) put(ctx context.Context, item string) error    { return b.m.Set(ctx, item, item) }
func (b *mapBag) remove(ctx context.Context, item string) error { return b.m.Delete(ctx, item) }
func (b *mapBag) items(context.Context) []string                { return keys(b.m.All()) }

type setBag struct{ m model.Set[string] }

func (b *setBag) put(ctx context.Context, item string) error    { return b.m.Add(ctx, "s", item) }
func (b *setBag) remove(ctx context.Context, item string) error { return b.m.Remove(ctx, "s", item) }
func (b *setBag) items(context.Context) []string                { return slices.Collect(b.m.All("s")) }

type counterBag struct{ m model.Counter }

func (b *counterBag) put(ctx context.Context, item string) error    { return b.m.Add(ctx, item, 1) }
func (b *counterBag) remove(ctx context.Context, item string) error { return b.m.Delete(ctx, item) }
func (b *counterBag) items(context.Context) []string                { return keys(b.m.All()) }

type registerBag struct{ m model.Register[string] }

func (b *registerBag) put(ctx context.Context, item string) error    { return b.m.Set(ctx, item, item) }
func (b *registerBag) remove(ctx context.Context, item string) error { return b.m.Delete(ctx, item) }
func (b *registerBag) items(context.Context) []string                { return keys(b.m.All()) }

type listBag struct{ m model.List[string] }

func (b *listBag) put(ctx context.Context, item string) error { return b.m.Append(ctx, "l", item) }

func (b *listBag) remove(ctx context.Context, item string) error {
	return b.m.Remove(ctx, "l", slices.Index(b.items(ctx), item), 1)
}

func (b *listBag) items(context.Context) (items []string) {
	for _, item := range b.m.All("l") {
		items = append(items, item)
	}
	return items
}

type textBag struct{ m model.Text }

func (b *textBag) put(ctx context.Context, item string) error {
	return b.m.Insert(ctx, "t", b.m.Len("t"), " "+item+" ")
}

func (b *textBag) remove(ctx context.Context, item string) error {
	word := " " + item + " "
	return b.m.Remove(ctx, "t", strings.Index(b.m.Get("t"), word), len(word))
}

func (b *textBag) items(context.Context) []string { return strings.Fields(b.m.Get("t")) }

// A blobBag has one copy of each blob, whose content is its name.
type blobBag struct{ s *blob.Store }

func (b blobBag) put(ctx context.Context, item string) error {
	_, err := b.s.Put(ctx, item, strings.NewReader(item), 1)
	return err
}

func (b blobBag) remove(ctx context.Context, item string) error { return b.s.Unpin(ctx, item) }

func (b blobBag) items(ctx context.Context) (items []string) {
	for name, pin := range b.s.Pins() {
		if content, err := b.read(ctx, pin.Ref); err != nil || string(content) != name {
			name = fmt.Sprintf("%s (content %q, error %v)", name, content, err)
		}
		items = append(items, name)
	}
	return items
}

func (b blobBag) read(ctx context.Context, ref blob.Ref) ([]byte, error) {
	r, err := b.s.Get(ctx, ref)
	if err != nil {
		return nil, err
	}
	defer r.Close()
	return io.ReadAll(r)
}

package shapes

import (
	"context"
	"errors"
	"strings"

	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// only is the name of the set, list, or text of a collection that has only one.
const only = "c"

// oneSet stores the records as the elements of one set.
type oneSet struct{ m model.Set[string] }

func attachSet(_ context.Context, n *node) (collection, error) {
	c := new(oneSet)
	return c, n.Attach(space, &c.m)
}

func (c *oneSet) put(ctx context.Context, records []record) error {
	return c.m.Add(ctx, only, texts(records)...)
}

func (c *oneSet) thin(ctx context.Context, records []record, step int) ([]record, error) {
	return thinEach(records, step, func(_ int, r record) error { return c.m.Remove(ctx, only, r.text) })
}

func (c *oneSet) check(want []record) error {
	return checkEach(want, c.m.Len(only), func(r record) bool { return c.m.Contains(only, r.text) })
}

// manySets stores each record as a set with one element.
type manySets struct{ m model.Set[string] }

func attachSets(_ context.Context, n *node) (collection, error) {
	c := new(manySets)
	return c, n.Attach(space, &c.m)
}

func (c *manySets) put(ctx context.Context, records []record) error {
	return c.m.Add(ctx, records[0].key(), records[0].value())
}

func (c *manySets) thin(ctx context.Context, records []record, step int) ([]record, error) {
	return thinEach(records, step, func(_ int, r record) error { return c.m.Remove(ctx, r.key(), r.value()) })
}

func (c *manySets) check(want []record) error {
	length := 0
	for name := range c.m.Names() {
		length += c.m.Len(name)
	}
	return checkEach(want, length, func(r record) bool { return c.m.Contains(r.key(), r.value()) })
}

// registers stores each record as a register.
type registers struct{ m model.Register[string] }

func attachRegisters(_ context.Context, n *node) (collection, error) {
	c := new(registers)
	return c, n.Attach(space, &c.m)
}

func (c *registers) put(ctx context.Context, records []record) error {
	return c.m.Set(ctx, records[0].key(), records[0].value())
}

func (c *registers) thin(ctx context.Context, records []record, step int) ([]record, error) {
	return thinEach(records, step, func(_ int, r record) error { return c.m.Delete(ctx, r.key()) })
}

func (c *registers) check(want []record) error {
	return checkEach(want, c.m.Len(), func(r record) bool {
		value, _ := c.m.Get(r.key())
		return value == r.value()
	})
}

// counters stores each record as the name of a counter.
type counters struct{ m model.Counter }

func attachCounters(_ context.Context, n *node) (collection, error) {
	c := new(counters)
	return c, n.Attach(space, &c.m)
}

func amount(r record) int64 { return int64(r.number) + 1 }

func (c *counters) put(ctx context.Context, records []record) error {
	return c.m.Add(ctx, records[0].text, amount(records[0]))
}

func (c *counters) thin(ctx context.Context, records []record, step int) ([]record, error) {
	return thinEach(records, step, func(_ int, r record) error { return c.m.Delete(ctx, r.text) })
}

func (c *counters) check(want []record) error {
	return checkEach(want, c.m.Len(), func(r record) bool { return c.m.Value(r.text) == amount(r) })
}

// eventLog stores the records as the events of a log.
type eventLog struct{ m model.Log[string] }

func attachLog(_ context.Context, n *node) (collection, error) {
	c := new(eventLog)
	return c, n.Attach(space, &c.m)
}

func (c *eventLog) put(ctx context.Context, records []record) error {
	return c.m.Append(ctx, texts(records)...)
}

// thin deletes the oldest records, because a log cannot delete others.
func (c *eventLog) thin(ctx context.Context, records []record, step int) ([]record, error) {
	kept := records[len(records)/step:]
	return kept, c.m.Truncate(ctx, len(kept))
}

func (c *eventLog) check(want []record) error {
	return checkOrder(want, func(yield func(string) bool) {
		c.m.All()(func(e model.Event[string]) bool { return yield(e.Value) })
	})
}

// list stores the records as the elements of one list.
type list struct {
	m       model.List[string]
	prepend bool // put inserts at the start
}

func attachList(prepend bool) attachFunc {
	return func(_ context.Context, n *node) (collection, error) {
		c := &list{prepend: prepend}
		return c, n.Attach(space, &c.m)
	}
}

func (c *list) put(ctx context.Context, records []record) error {
	if c.prepend {
		return c.m.Insert(ctx, only, 0, texts(records)...)
	}
	return c.m.Append(ctx, only, texts(records)...)
}

func (c *list) thin(ctx context.Context, records []record, step int) ([]record, error) {
	return thinEach(records, step, func(at int, _ record) error { return c.m.Remove(ctx, only, at, 1) })
}

func (c *list) check(want []record) error {
	return checkOrder(want, func(yield func(string) bool) {
		c.m.All(only)(func(_ int, text string) bool { return yield(text) })
	})
}

// text appends the records to one text.
type text struct{ m model.Text }

func attachText(_ context.Context, n *node) (collection, error) {
	c := new(text)
	return c, n.Attach(space, &c.m)
}

func (c *text) put(ctx context.Context, records []record) error {
	return c.m.Insert(ctx, only, c.m.Len(only), records[0].text)
}

func (c *text) thin(ctx context.Context, records []record, step int) ([]record, error) {
	return thinEach(records, step, func(at int, r record) error {
		return c.m.Remove(ctx, only, at*len(r.text), len(r.text))
	})
}

func (c *text) check(want []record) error {
	if c.m.Get(only) != strings.Join(texts(want), "") {
		return errors.New("the text is not the one that was written")
	}
	return nil
}

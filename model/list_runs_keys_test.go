//go:build long || race

package model_test

import (
	"slices"
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/model"
	"github.com/insecure-scuttlebutt/scuttlebutt/model/internal/testhost"
)

// padded returns a copy of u by another node, in whose key the length of the name takes an extra byte.
func padded(u *model.Update) *model.Update {
	c := *u
	c.Replica.Node = "padded"
	c.Key = slices.Concat([]byte{u.Key[0] | 0x80, 0}, u.Key[1:])
	return &c
}

// A run has only one key. A key that spells the name's length differently is malformed.
func TestListIgnoresPaddedKeys(t *testing.T) {
	t.Parallel()
	var writer, m model.List[string]
	from, h := testhost.Attach(&writer), attachMember(&m)
	h.Replica.Node, h.first = "b", true
	must(t, writer.Append(ctx, "l", "x", "y"), writer.Remove(ctx, "l", 0, 1), writer.Remove(ctx, "l", 0, 1))
	insert, removeOne, removeBoth := from.Log[0], from.Log[1], from.Log[2]

	h.Receive(removeOne)
	h.Receive(padded(insert))
	if n := m.Len("l"); n != 0 {
		t.Errorf("Len = %d after an insert with a padded key, want 0", n)
	}
	h.Receive(removeBoth)
	h.Receive(insert)
	must(t, m.Tend(ctx))
	before := h.Version
	if must(t, m.Tend(ctx)); h.Version != before {
		t.Errorf("a second Tend wrote %d updates, want none", h.Version-before)
	}
}

//go:build long

// These tests run quickly, but each of their map types takes about a second to compile.

package virtual

import (
	"errors"
	"reflect"
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/gossiptest"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// A node with an older Go type does not overwrite a value that it cannot decode, so newer nodes can
// still read it.
func TestOlderTypesOverwriteNothing(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		type before struct{ Hits int }
		type after struct{ Hits string }
		cluster := gossiptest.Start(t, "old", "new")
		var old model.Map[before]
		var now model.Map[after]
		fixture.Must(t, errors.Join(cluster.Node("old").Attach("pages", &old), cluster.Node("new").Attach("pages", &now)))
		ctx := t.Context()
		fixture.Must(t, now.Set(ctx, "home", after{"1000"}))
		cluster.Agree()
		for name, count := range map[string]func() error{
			"Update": func() error {
				return old.Update(ctx, "home", func(p before, _ bool) before { return before{p.Hits + 1} })
			},
			"Edit": func() error {
				return old.Edit(ctx, func(e *model.MapEdit[before]) error {
					p, _ := e.Get("home")
					return e.Set("home", before{p.Hits + 1})
				})
			},
			"CompareAndSet": func() error { return old.CompareAndSet(ctx, "home", before{}, before{1}) },
			"Create":        func() error { return old.Create(ctx, "home", before{1}) },
		} {
			if err := count(); err == nil || name != "Create" && name != "CompareAndSet" && !errors.Is(err, model.ErrUndecodable) {
				t.Errorf("%s on the old node = %v, want it to fail on the undecodable value", name, err)
			}
		}
		e, ok, err := old.Lookup("home")
		if !ok || !errors.Is(err, model.ErrUndecodable) || e.Replica != cluster.Node("new").Status().Self || e.Time == 0 {
			t.Errorf("Lookup on the old node = %+v, %v, %v; want the new node's entry and ErrUndecodable", e, ok, err)
		}
		cluster.Agree()
		if got, ok := now.Get("home"); !ok || got.Hits != "1000" {
			t.Errorf("Get on the new node = %+v, %v; want its own value", got, ok)
		}
	})
}

// Nodes with two versions of a Go type read each other's values, for every change that
// gossip/design/data-types.md lists.
func TestTypeChangesInMixedCluster(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		type (
			name    struct{ Name string }
			added   struct{ Name, City string }
			renamed struct{ Title string }
			tagged  struct {
				Title string `msgpack:"Name"`
			}
			narrow  struct{ N int32 }
			wide    struct{ N int64 }
			float   struct{ N float64 }
			pointer struct{ N *int64 }
			text    struct{ N string }
		)
		seven := int64(7)
		c := gossiptest.Start(t, "old", "new")
		checks := []func(){
			writeBothVersions(c, t, "a field is added", name{"amy"}, &added{"amy", ""}, added{"amy", "Rome"}, &name{"amy"}),
			writeBothVersions(c, t, "a field is renamed", name{"amy"}, &renamed{}, renamed{"amy"}, &name{}),
			writeBothVersions(c, t, "a field is renamed, with a tag", name{"amy"}, &tagged{"amy"}, tagged{"amy"}, &name{"amy"}),
			writeBothVersions(c, t, "an integer gets wider", narrow{-7}, &wide{-7}, wide{-7}, &narrow{-7}),
			writeBothVersions(c, t, "an integer gets wider, and has a large value", narrow{-7}, &wide{-7}, wide{1 << 40}, nil),
			writeBothVersions(c, t, "an integer becomes a float", wide{7}, &float{7}, float{7.5}, nil),
			writeBothVersions(c, t, "a large integer becomes a float", wide{1<<53 + 1}, nil, float{7.5}, nil),
			writeBothVersions(c, t, "a field becomes a pointer", wide{7}, &pointer{&seven}, pointer{&seven}, &wide{7}),
			writeBothVersions(c, t, "a field becomes a pointer, which is nil", wide{0}, &pointer{new(int64)}, pointer{}, &wide{0}),
			writeBothVersions(c, t, "an integer becomes a string", wide{7}, nil, text{"7"}, nil),
		}
		c.Agree()
		for _, check := range checks {
			check()
		}
	})
}

// A node whose type lacks a field drops that field when it rewrites a value.
func TestOlderTypesRemoveFields(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		type name struct{ Name string }
		type added struct{ Name, City string }
		c := gossiptest.Start(t, "old", "new")
		var old model.Map[name]
		var now model.Map[added]
		err := errors.Join(c.Node("old").Attach("users", &old), c.Node("new").Attach("users", &now), now.Set(t.Context(), "1", added{"amy", "Rome"}))
		c.Agree()
		err = errors.Join(err, old.Update(t.Context(), "1", func(n name, _ bool) name { return name{n.Name + " b."} }))
		c.Agree()
		if got, ok := now.Get("1"); err != nil || !ok || got != (added{"amy b.", ""}) {
			t.Errorf("Get on the new node = %+v, %v, %v; want the new name and no city", got, ok, err)
		}
	})
}

// writeBothVersions writes a on the old node and b on the new one. It returns a function that
// checks that the new node reads a as later, and the old node reads b as earlier. A nil pointer
// means that the value must not decode.
func writeBothVersions[A, B any](c *gossiptest.Cluster, t *testing.T, change string, a A, later *B, b B, earlier *A) func() {
	t.Helper()
	var old model.Map[A]
	var now model.Map[B]
	err := errors.Join(c.Node("old").Attach(change, &old), c.Node("new").Attach(change, &now),
		old.Set(t.Context(), "old", a), now.Set(t.Context(), "new", b))
	if err != nil {
		t.Fatalf("%s: %v", change, err)
	}
	return func() {
		t.Helper()
		checkRead(t, change+": the new node", &now, "old", later)
		checkRead(t, change+": the old node", &old, "new", earlier)
		checkRead(t, change+": the new node", &now, "new", &b)
		checkRead(t, change+": the old node", &old, "old", &a)
	}
}

func checkRead[V any](t *testing.T, name string, m *model.Map[V], key string, want *V) {
	t.Helper()
	e, ok, err := m.Lookup(key)
	_, shows := m.Get(key)
	switch {
	case !ok || shows != (want != nil):
		t.Errorf("%s, key %q: Lookup finds it: %v, Get finds it: %v; want true, %v", name, key, ok, shows, want != nil)
	case want == nil && !errors.Is(err, model.ErrUndecodable), want != nil && !reflect.DeepEqual(e.Value, *want):
		t.Errorf("%s reads %q as %+v, %v; want %+v", name, key, e.Value, err, want)
	}
}

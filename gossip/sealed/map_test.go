//go:build long || race

package sealed_test

import (
	"bytes"
	"errors"
	"fmt"
	"iter"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/gossiptest"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/group"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/sealed"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// list describes the items of an iterator. An error appears as "!".
func list(items iter.Seq2[sealed.Item[string], error]) string {
	var all []string
	for item, err := range items {
		if err != nil {
			item.Value += "!"
		}
		all = append(all, item.Key+"="+item.Value)
	}
	return strings.Join(all, " ")
}

func TestReadsAndWrites(t *testing.T) {
	onOneNode(t, func(t *testing.T, h holder) {
		ctx := t.Context()
		check(t, h.Set(ctx, "", ""), h.TrySet(ctx, "a1", "x"), h.Create(ctx, "a2", "y"), h.Set(ctx, "b", "z"), h.Set(ctx, "c", "w"), h.Delete(ctx, "c"))
		wantValue(t, h.Map, "", "")
		if v, ok, err := h.Get("c"); v != "" || ok || err != nil {
			t.Errorf("Get of a deleted key = %q, %t, %v", v, ok, err)
		}
		got := fmt.Sprintf("%d|%s|%s|%s", h.Len(), list(h.All()), list(h.Prefix("a")), list(h.From("a", "a2")))
		if want := "4|= a1=x a2=y b=z|a1=x a2=y|a2=y"; got != want {
			t.Errorf("Len, All, Prefix, From = %s, want %s", got, want)
		}
		if all, err := h.GetAll("a1", "c"); err != nil || !maps.Equal(all, map[string]string{"a1": "x"}) {
			t.Errorf("GetAll = %v, %v", all, err)
		}

		refused := errors.New("refused")
		is := func(want string) func(string, bool) error {
			return func(old string, ok bool) error {
				if !ok || old != want {
					return refused
				}
				return nil
			}
		}
		wantErr(t, "Create", h.Create(ctx, "b", "no"), model.ErrExists)
		wantErr(t, "CompareAndSet", h.CompareAndSet(ctx, "b", "other", "no"), model.ErrChanged)
		wantErr(t, "CompareAndSet of a missing key", h.CompareAndSet(ctx, "c", "", "no"), model.ErrChanged)
		wantErr(t, "SetIf", h.SetIf(ctx, "b", "no", 0, is("other")), refused)
		wantErr(t, "DeleteIf", h.DeleteIf(ctx, "b", is("other")), refused)
		wantErr(t, "Edit", h.Edit(ctx, func(e *sealed.Edit[string]) error { return errors.Join(e.Set("b", "no"), refused) }), refused)
		check(t, h.CompareAndSet(ctx, "b", "z", "1"), h.SetIf(ctx, "b", "2", 0, is("1")), h.DeleteIf(ctx, "", is("")),
			h.Update(ctx, "b", func(old string, ok bool) string { return fmt.Sprint(old, ok) }),
			h.Edit(ctx, func(e *sealed.Edit[string]) error {
				e.Delete("a1")
				err := e.Set("a2", "moved")
				v, _ := e.Get("a2")
				return errors.Join(err, e.Set("d", v))
			}))
		if got, want := list(h.All()), "a2=moved b=2true d=moved"; got != want {
			t.Errorf("got %s, want %s", got, want)
		}

		before := h.box("d")
		if check(t, h.CompareAndSet(ctx, "d", "moved", "moved")); !bytes.Equal(h.box("d"), before) {
			t.Error("CompareAndSet wrote an unchanged value")
		}
		if check(t, h.Set(ctx, "d", "moved")); bytes.Equal(h.box("d")[5:21], before[5:21]) {
			t.Error("two writes have the same salt")
		}
	})
}

func TestExpiry(t *testing.T) {
	onOneNode(t, func(t *testing.T, h holder) {
		ctx := t.Context()
		always := func(string, bool) error { return nil }
		if h.SetTTL(ctx, "k", "v", 0) == nil || h.SetIf(ctx, "k", "v", -1, always) == nil {
			t.Error("an invalid TTL was accepted")
		}
		for _, key := range []string{"compared", "resealed", "set", "updated"} {
			check(t, h.SetTTL(ctx, key, "v", time.Minute))
		}
		check(t, h.SetIf(ctx, "if", "v", time.Minute, always))
		_, want, _, _ := h.GetWithExpiry("resealed")
		time.Sleep(30 * time.Second)
		check(t, h.keys.SetKeys(newKey, oldKey), h.Reseal(ctx, "resealed"), h.CompareAndSet(ctx, "compared", "v", "w"),
			h.Set(ctx, "set", "v"), h.Update(ctx, "updated", func(old string, _ bool) string { return old }))
		if _, got, ok, err := h.GetWithExpiry("resealed"); !ok || err != nil || got.IsZero() || !got.Equal(want) {
			t.Errorf("expiry after Reseal = %v, %t, %v; want %v", got, ok, err, want)
		}
		time.Sleep(35 * time.Second)
		check(t, h.Reseal(ctx, "if"))
		if got, want := list(h.All()), "set=v updated=v"; got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	})
}

func TestTamperedValues(t *testing.T) {
	onOneNode(t, func(t *testing.T, h holder) {
		ctx := t.Context()
		check(t, h.Set(ctx, "key", "value"))
		box := h.box("key")
		// The last space and map key have the same concatenation as the original ones.
		spaces := map[string]*sealed.Map[string]{
			"secrets": h.Map, "other": attach[string](t, h.node, "other", h.keys), "secret": attach[string](t, h.node, "secret", h.keys),
		}
		try := func(what, space, key string, box []byte, want error) {
			t.Helper()
			check(t, boxes(h.node, space).Set(ctx, key, box))
			if v, ok, err := spaces[space].Get(key); v != "" || ok || !errors.Is(err, want) {
				t.Errorf("%s: Get = %q, %t, %v; want %v", what, v, ok, err, want)
			}
		}
		try("other key", "secrets", "yek", box, sealed.ErrInvalid)
		try("other space", "other", "key", box, sealed.ErrInvalid)
		try("moved boundary", "secret", "skey", box, sealed.ErrInvalid)
		try("extended", "secrets", "key", append(slices.Clone(box), 0), sealed.ErrInvalid)
		for i := range box {
			try(fmt.Sprint("cut to ", i), "secrets", "key", box[:i], sealed.ErrInvalid)
			want := sealed.ErrInvalid
			if 1 <= i && i < 5 { // the key ID
				want = sealed.ErrNoKey
			}
			for bit := range 8 {
				flipped := slices.Clone(box)
				flipped[i] ^= 1 << bit
				try(fmt.Sprintf("byte %d, bit %d", i, bit), "secrets", "key", flipped, want)
			}
		}
		check(t, boxes(h.node, "secrets").Set(ctx, "key", box))
		wantValue(t, h.Map, "key", "value")
	})
}

func TestUnreadableIsNotAbsent(t *testing.T) {
	for name, tt := range map[string]struct {
		write func(t *testing.T, n *gossip.Node) error
		want  error
	}{
		"other key": {func(t *testing.T, n *gossip.Node) error {
			return attach[string](t, n, "secrets", keyring(t, newKey)).Set(t.Context(), "bad", "v")
		}, sealed.ErrNoKey},
		"other type": {func(t *testing.T, n *gossip.Node) error {
			return attach[int](t, n, "secrets", keyring(t, oldKey)).Set(t.Context(), "bad", 'v')
		}, model.ErrUndecodable},
		"not sealed": {func(t *testing.T, n *gossip.Node) error {
			var m model.Map[int]
			return errors.Join(n.Attach("secrets", &m), m.Set(t.Context(), "bad", 1))
		}, sealed.ErrInvalid},
	} {
		t.Run(name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				ctx, c := t.Context(), gossiptest.Start(t, "a", "b")
				h := newHolder(t, c.Node("a"))
				check(t, tt.write(t, c.Node("b")), h.Set(ctx, "good", "v"))
				c.Agree()
				before := h.box("bad")
				never := func(string, bool) error { t.Error("the callback ran"); return nil }
				wantErr(t, "Update", h.Update(ctx, "bad", func(v string, ok bool) string { return fmt.Sprint(never(v, ok)) }), tt.want)
				wantErr(t, "SetIf", h.SetIf(ctx, "bad", "x", 0, never), tt.want)
				wantErr(t, "DeleteIf", h.DeleteIf(ctx, "bad", never), tt.want)
				wantErr(t, "CompareAndSet", h.CompareAndSet(ctx, "bad", "v", "x"), tt.want)
				wantErr(t, "Create", h.Create(ctx, "bad", "x"), model.ErrExists)
				wantErr(t, "Edit", h.Edit(ctx, func(e *sealed.Edit[string]) error {
					e.Get("bad")
					e.Get("good")
					return e.Set("bad", "x")
				}), tt.want)
				if err := h.Reseal(ctx, "bad"); !errors.Is(tt.want, model.ErrUndecodable) {
					wantErr(t, "Reseal", err, tt.want)
				}
				if !bytes.Equal(h.box("bad"), before) {
					t.Error("the value was overwritten")
				}
				if _, ok, err := h.Lookup("bad"); !ok || !errors.Is(err, tt.want) {
					t.Errorf("Lookup = %t, %v", ok, err)
				}
				if all, err := h.GetAll("bad", "good"); len(all) != 1 || !errors.Is(err, tt.want) {
					t.Errorf("GetAll = %v, %v", all, err)
				}
				if got := list(h.All()); got != "bad=! good=v" || h.Len() != 2 {
					t.Errorf("All = %s, Len = %d", got, h.Len())
				}

				next, stop := iter.Pull2(h.Watch(ctx, model.WatchConfig{State: true, Prefix: "bad"}))
				defer stop()
				if c, err, _ := next(); c.Key != "bad" || c.Deleted || !errors.Is(err, tt.want) {
					t.Errorf("Watch yielded %+v, %v", c, err)
				}
				check(t, h.Set(ctx, "bad", "fixed"))
				if c, err, _ := next(); c.Value != "fixed" || !c.Existed || !errors.Is(c.OldErr, tt.want) || err != nil {
					t.Errorf("after Set, Watch yielded %+v, %v", c, err)
				}
			})
		})
	}
}

func TestWatch(t *testing.T) {
	onOneNode(t, func(t *testing.T, h holder) {
		ctx := t.Context()
		check(t, h.Set(ctx, "k", "1"))
		next, stop := iter.Pull2(h.Watch(ctx, model.WatchConfig{State: true, StateEnd: true}))
		defer stop()
		expect := func(want model.MapChange[string]) {
			t.Helper()
			c, err, _ := next()
			check(t, err, c.OldErr)
			if written := !c.Deleted && !c.StateEnd; written != (c.Time != 0) {
				t.Errorf("%+v has the wrong time", c)
			}
			if want.Replica, want.Time = c.Replica, c.Time; c.MapChange != want {
				t.Errorf("got %+v, want %+v", c.MapChange, want)
			}
		}
		expect(model.MapChange[string]{Key: "k", Value: "1"})
		expect(model.MapChange[string]{StateEnd: true})
		check(t, h.Edit(ctx, func(e *sealed.Edit[string]) error {
			return errors.Join(e.SetTTL("k", "2", time.Second), e.Set("l", "3"))
		}))
		expect(model.MapChange[string]{Key: "k", Value: "2", Old: "1", Existed: true, More: true})
		expect(model.MapChange[string]{Key: "l", Value: "3"})
		expect(model.MapChange[string]{Key: "k", Deleted: true, Old: "2", Existed: true})
	})
}

func TestCodecErrorsAreWithheld(t *testing.T) {
	onOneNode(t, func(t *testing.T, h holder) {
		check(t, h.Set(t.Context(), "k", "hunter2"), h.node.Detach("secrets"))
		m, err := sealed.Attach[string](h.node, "secrets", h.keys, quotingCodec{failAppend: true})
		check(t, err)
		_, _, err = m.Get("k")
		wantErr(t, "Get", err, model.ErrUndecodable)
		for _, err := range []error{err, m.Set(t.Context(), "k", "hunter2")} {
			if text := fmt.Sprintf("%v %+[1]v %#[1]v", err); strings.Contains(text, "hunter2") {
				t.Errorf("the error quotes the value: %s", text)
			}
			if !errors.As(err, new(quotingError)) || !errors.Is(err, quotingError{"hunter2"}) {
				t.Errorf("%v does not match its cause", err)
			}
		}
	})
}

func TestUnstorableValueNamesOnlyTypeAndField(t *testing.T) {
	type login struct{ password string }
	type account struct{ Logins map[string]login }
	onOneNode(t, func(t *testing.T, h holder) {
		m, err := sealed.Attach[account](h.node, "accounts", h.keys, nil)
		check(t, err)
		err = m.Set(t.Context(), "k", account{map[string]login{"hunter2": {"hunter2"}}})
		text := fmt.Sprintf("%v %+[1]v %#[1]v", err)
		if strings.Contains(text, "hunter2") || !strings.Contains(text, "account: field Logins would not read back as written; set a Codec") {
			t.Errorf("got %s, want the type, the field, and the remedy, but no data", text)
		}
	})
}

func TestAttach(t *testing.T) {
	onOneNode(t, func(t *testing.T, h holder) {
		wantErr(t, "Relay", sealed.Relay(h.node, "secrets"), gossip.ErrAttached)
		if _, err := sealed.Attach[chan int](h.node, "channels", h.keys, nil); err == nil {
			t.Error("attached a map of channels")
		}
		m, err := sealed.AttachWith[string](h.node, "small", h.keys, nil, gossip.SpaceConfig{MaxKeys: 1})
		check(t, err, m.Set(t.Context(), "a", "v"))
		wantErr(t, "Set", m.Set(t.Context(), "b", "v"), gossip.ErrQuota)
	})
}

func TestNodesWithoutKey(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		ctx := t.Context()
		c := gossiptest.StartWith(t, func(string) gossip.Config { return gossip.Config{Dir: t.TempDir()} }, "writer", "relay")
		h := newHolder(t, c.Node("writer"))
		check(t, sealed.Relay(c.Node("relay"), "secrets"), h.Set(ctx, "k", "first"), h.Set(ctx, "k", "second"),
			h.node.Confirm(ctx, gossip.All), h.node.Close(), c.Node("relay").Close())

		// The relay's disk is now the only source of the value.
		keyless := attach[string](t, c.Join("relay"), "secrets", nil)
		_, _, err := keyless.Get("k")
		wantErr(t, "Get", err, sealed.ErrNoKey)
		wantErr(t, "Set", keyless.Set(ctx, "k", "v"), sealed.ErrNoKey)
		var later sealed.Keyring
		reader := attach[string](t, c.Join("reader"), "secrets", &later)
		c.Agree()
		_, _, err = reader.Get("k")
		wantErr(t, "Get with an empty keyring", err, sealed.ErrNoKey)
		check(t, later.SetKeys(oldKey))
		wantValue(t, reader, "k", "second")
	})
}

func TestInGroup(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		ctx, c := t.Context(), gossiptest.Start(t, "a", "b")
		var holders []holder
		for _, name := range []string{"a", "b"} {
			host, err := group.Open(ctx, c.Node(name), "")
			check(t, err)
			defer host.Close()
			g, err := host.Join(ctx, "team", group.Config{})
			check(t, err)
			holders = append(holders, newHolder(t, g.Node))
		}
		a, b := holders[0], holders[1]
		check(t, a.Set(ctx, "k", "v"), a.keys.SetKeys(newKey, oldKey), a.Reseal(ctx, "k"), b.keys.SetKeys(newKey), a.node.Confirm(ctx, 2))
		wantValue(t, b.Map, "k", "v")
	})
}

package updates

import (
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/message"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
	"pgregory.net/rapid"
)

// The content hash depends on every field except the dot, and on the boundaries between fields.
func TestContentCoversEveryField(t *testing.T) {
	t.Parallel()
	h := NewHasher("test")
	a := clock.Replica{Node: "a", Epoch: 1}
	base := func() *model.Update {
		return &model.Update{
			Replica: a, Version: 1, Time: 5, Expires: 6, Kind: 7, Space: "space",
			Key: []byte("key"), Value: []byte("value"),
			Context: clock.NewVector([]clock.Entry{{Replica: a, Version: 1}}),
			Deps:    clock.NewDots([]clock.Dot{{Replica: a, Version: 2}}),
		}
	}
	seen := map[uint64]string{h.Content(base()): "nothing"}
	for what, change := range map[string]func(*model.Update){
		"time":          func(u *model.Update) { u.Time++ },
		"expiry":        func(u *model.Update) { u.Expires++ },
		"kind":          func(u *model.Update) { u.Kind++ },
		"space":         func(u *model.Update) { u.Space = "spacf" },
		"key":           func(u *model.Update) { u.Key = []byte("kez") },
		"value":         func(u *model.Update) { u.Value = nil },
		"space and key": func(u *model.Update) { u.Space, u.Key = "spacek", []byte("ey") },
		"key and value": func(u *model.Update) { u.Key, u.Value = []byte("keyv"), []byte("alue") },
		"no context":    func(u *model.Update) { u.Context = clock.Vector{} },
		"context":       func(u *model.Update) { u.Context = clock.NewVector([]clock.Entry{{Replica: a, Version: 2}}) },
		"no dependency": func(u *model.Update) { u.Deps = clock.Dots{} },
		"dependency":    func(u *model.Update) { u.Deps = clock.NewDots([]clock.Dot{{Replica: a, Version: 3}}) },
		"context as dependency": func(u *model.Update) {
			u.Context, u.Deps = clock.Vector{}, clock.NewDots([]clock.Dot{{Replica: a, Version: 1}, u.Deps.All()[0]})
		},
	} {
		u := base()
		change(u)
		if other, ok := seen[h.Content(u)]; ok {
			t.Errorf("%s: the hash collides with the change of %s", what, other)
		}
		seen[h.Content(u)] = what
	}
	if NewHasher("toast").Content(base()) == h.Content(base()) {
		t.Error("the content does not depend on the cluster")
	}
	u := base()
	u.Dot = clock.Dot{Replica: clock.Replica{Node: "b"}, Version: 9}
	if h.Content(u) != h.Content(base()) {
		t.Error("the content depends on the dot")
	}
}

// The member hash depends on the whole dot, the content, and the cluster, but not on earlier calls.
func TestMemberCoversEveryPart(t *testing.T) {
	t.Parallel()
	h := NewHasher("test")
	dot := func(node string, epoch uint64, version clock.Version) clock.Dot {
		return clock.Dot{Replica: clock.Replica{Node: node, Epoch: epoch}, Version: version}
	}
	first := dot("a", 1, 1)
	seen := map[message.Hash]string{NewHasher("toast").Member(first, 1): "another cluster"}
	for _, m := range []struct {
		what    string
		dot     clock.Dot
		content uint64
	}{
		{"nothing", first, 1},
		{"another node", dot("b", 1, 1), 1},
		{"another epoch", dot("a", 2, 1), 1},
		{"another version", dot("a", 1, 2), 1},
		{"another content", first, 2},
	} {
		hash := h.Member(m.dot, m.content)
		if other, ok := seen[hash]; ok {
			t.Errorf("%s: the hash collides with %s", m.what, other)
		}
		if seen[hash] = m.what; hash != NewHasher("test").Member(m.dot, m.content) {
			t.Errorf("%s: the hash depends on what was hashed before", m.what)
		}
	}
}

// The hash of a set does not depend on the order of additions and removals.
func TestSetHashIgnoresOrder(t *testing.T) {
	t.Parallel()
	member := rapid.Custom(func(t *rapid.T) message.Hash {
		return message.Hash{Hi: rapid.Uint64().Draw(t, "hi"), Lo: rapid.Uint64().Draw(t, "lo")}
	})
	rapid.Check(t, func(t *rapid.T) {
		a, b, c := member.Draw(t, "a"), member.Draw(t, "b"), member.Draw(t, "c")
		if x, y := a.Plus(b).Plus(c), c.Plus(a).Plus(b); x != y {
			t.Fatalf("a+b+c = %x, but c+a+b = %x", x.Bytes(), y.Bytes())
		}
		if got := a.Plus(b).Plus(c).Minus(a).Minus(c); got != b {
			t.Fatalf("a+b+c-a-c = %x, want %x", got.Bytes(), b.Bytes())
		}
	})
}

// BenchmarkHash hashes an update with a 20-byte key and a 100-byte value. Each write computes both
// hashes for the new update, and the member hash for the one that it supersedes.
func BenchmarkHash(b *testing.B) {
	h := NewHasher("bench")
	u := &model.Update{
		Replica: clock.Replica{Node: "node-1", Epoch: 1}, Time: 1, Space: "bench",
		Key: make([]byte, 20), Value: make([]byte, 100),
	}
	var content uint64
	b.Run("content", func(b *testing.B) {
		for b.Loop() {
			u.Time++
			content += h.Content(u)
		}
	})
	b.Run("member", func(b *testing.B) {
		for b.Loop() {
			u.Version++
			content += h.Member(u.Dot, content).Lo
		}
	})
}

// A sealed pruning hashes alike whether or not its store has an entry for it.
func TestSealedPruningHashesLikeMissingOne(t *testing.T) {
	t.Parallel()
	h := NewHasher("test")
	hash := func(prunings ...message.Pruning) uint64 {
		return h.Retirement(&message.Retirement{Node: "a", Vanished: []uint64{5}, Prunings: prunings})
	}

	if got, want := hash(message.Pruning{Epoch: 5, Version: 3, Turn: message.Sealed}), hash(); got != want {
		t.Errorf("with a sealed entry, the hash is %x, want %x as without one", got, want)
	}
	if hash(message.Pruning{Epoch: 5, Version: 3}) == hash() {
		t.Error("a pruning that can be revived hashes like a sealed one")
	}
}

//go:build long || race

// CI runs these tests only with the race detector.

package scenarios

import (
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/sealed"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

func TestFirstReadsShareWorkInOtherModels(t *testing.T) {
	checkFirstReads(t, map[string]modelOpener{
		"sealed": modelSealed, "Counter": modelCounter, "Set": modelSet, "Register": modelRegister,
		"PresenceMap": modelPresenceMap, "Log": modelLog, "List": modelList, "Text": modelText,
	})
}

func modelSealed(t *testing.T, n *gossip.Node) (func(string) error, []modelRead) {
	keys, err := sealed.NewKeyring(make([]byte, 32))
	fixture.Must(t, err)
	m, err := sealed.Attach[int](n, "m", keys, nil)
	fixture.Must(t, err)

	add := func(key string) error { return m.Set(t.Context(), key, 1) }
	watch := func() int {
		for c := range m.Watch(t.Context(), model.WatchConfig{Prefix: modelKey(1), State: true}) {
			return c.Value
		}
		return 0
	}
	return add, []modelRead{
		{"Watch of a prefix", false, watch},
		{"Prefix", false, func() int { return readerCount2(m.Prefix(modelKey(1))) }},
		{"From", false, func() int { return readerCount2(m.From(modelKey(1), "")) }},
		{"Stale", true, func() int { return m.Len() - readerCount(m.Stale()) }},
	}
}

func modelCounter(t *testing.T, n *gossip.Node) (func(string) error, []modelRead) {
	var m model.Counter
	fixture.Must(t, n.Attach("m", &m))
	add := func(key string) error { return m.Add(t.Context(), key, 1) }
	watches := modelWatches(t, m.Watch, func(c model.CounterChange) bool { return c.StateEnd })
	return add, append(watches, []modelRead{
		{"Value", false, func() int { return int(m.Value(modelKey(1))) }},
		{"All", true, func() int { return readerCount2(m.All()) }},
	}...)
}

func modelSet(t *testing.T, n *gossip.Node) (func(string) error, []modelRead) {
	var m model.Set[int]
	fixture.Must(t, n.Attach("m", &m))
	add := func(key string) error { return m.Add(t.Context(), key, 1) }
	watches := modelWatches(t, m.Watch, func(c model.SetChange[int]) bool { return c.StateEnd })
	return add, append(watches, []modelRead{
		{"All", false, func() int { return readerCount(m.All(modelKey(1))) }},
		{"Names", true, func() int { return readerCount(m.Names()) }},
	}...)
}

func modelRegister(t *testing.T, n *gossip.Node) (func(string) error, []modelRead) {
	var m model.Register[int]
	fixture.Must(t, n.Attach("m", &m))
	add := func(key string) error { return m.Set(t.Context(), key, 1) }
	watches := modelWatches(t, m.Watch, func(c model.RegisterChange[int]) bool { return c.StateEnd })
	return add, append(watches, []modelRead{
		{"Values", false, func() int { return len(m.Values(modelKey(1))) }},
		{"All", true, func() int { return readerCount2(m.All()) }},
	}...)
}

func modelPresenceMap(t *testing.T, n *gossip.Node) (func(string) error, []modelRead) {
	var m model.PresenceMap[int]
	fixture.Must(t, n.Attach("m", &m))
	add := func(key string) error { return m.Set(t.Context(), key, 1) }
	watches := modelWatches(t, m.Watch, func(c model.PresenceMapChange[int]) bool { return c.StateEnd })
	return add, append(watches, []modelRead{
		{"Get", false, func() int { return readerCount2(m.Get(modelKey(1))) }},
		{"Prefix", false, func() int { return readerCount2(m.Prefix(modelKey(1))) }},
		{"Node", true, func() int { return readerCount2(m.Node("a")) }},
		{"All", true, func() int { return readerCount2(m.All()) }},
	}...)
}

func modelLog(t *testing.T, n *gossip.Node) (func(string) error, []modelRead) {
	var m model.Log[int]
	fixture.Must(t, n.Attach("m", &m))
	add := func(string) error { return m.Append(t.Context(), 1) }

	var beforeLast clock.Vector
	for e := range m.All() {
		beforeLast.Set(e.Replica, e.Version-1)
	}
	watch := func() int {
		for e := range m.Watch(t.Context(), beforeLast) {
			return e.Value
		}
		return 0
	}
	return add, []modelRead{
		{"Watch", false, watch},
		{"Since", false, func() int { return readerCount(m.Since(beforeLast)) }},
		{"All", true, func() int { return readerCount(m.All()) }},
	}
}

func modelList(t *testing.T, n *gossip.Node) (func(string) error, []modelRead) {
	var m model.List[int]
	fixture.Must(t, n.Attach("m", &m))
	add := func(key string) error { return m.Append(t.Context(), key, 1) }
	watches := modelWatches(t, m.Watch, func(c model.ListChange[int]) bool { return c.StateEnd })
	return add, append(watches, []modelRead{
		{"All", false, func() int { return readerCount2(m.All(modelKey(1))) }},
		{"Names", true, func() int { return readerCount(m.Names()) }},
	}...)
}

// modelText puts all items in one text. Many names would repeat modelList, which shares its code.
func modelText(t *testing.T, n *gossip.Node) (func(string) error, []modelRead) {
	var m model.Text
	fixture.Must(t, n.Attach("m", &m))
	add := func(string) error { return m.Insert(t.Context(), "t", 0, "x") }
	watch := func() int {
		for c := range m.Watch(t.Context(), model.WatchConfig{State: true}) {
			return len(c.Added)
		}
		return 0
	}
	return add, []modelRead{
		{"Watch", true, watch},
		{"Slice", false, func() int { return len(m.Slice("t", m.Len("t")/2, 1)) }},
		{"Cursor", false, func() int { return m.Index("t", m.Cursor("t", 1)) }},
		{"Get", true, func() int { return len(m.Get("t")) }},
	}
}

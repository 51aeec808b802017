//go:build long || race

package original_test

import (
	"context"
	"flag"
	"fmt"
	"iter"
	"maps"
	"math/rand/v2"
	"net"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/gossiptest"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/original"
)

var (
	histories = flag.Int("histories", 10, "number of random histories with JavaScript peers, per model")
	seed      = flag.Uint64("seed", 0, "seed of the first random history")
)

// A kind describes how nodes and JavaScript peers use one of the models.
type kind[M handle] struct {
	name     string // the model's name in peer.js
	newModel func() M
	write    func(ctx context.Context, m M, name string, value any) error // a nil value deletes
	names    func(ctx context.Context, m M) iter.Seq[string]              // yields existing names, then changed ones
	state    func(m M) any                                                // the state, in the form that peers report

	change func(name string, value any) any // the change that a peer writes
}

// A scenario is a cluster of three nodes, and four JavaScript peers that connect and disconnect.
type scenario[M handle] struct {
	*peers
	kind[M]
	t       *testing.T
	cluster *gossiptest.Cluster
	nodes   []M
	ports   []int
	online  []bool
	time    []float64                                   // each peer's latest timestamp
	mark    func(rng *rand.Rand, peer int, name string) // makes a peer write a new name
}

var nodeNames = []string{"a", "b", "c"}

func newScenario[M handle](t *testing.T, k kind[M]) *scenario[M] {
	w := &scenario[M]{peers: startPeers(t), kind: k, t: t, cluster: gossiptest.Start(t, nodeNames...)}
	for _, name := range nodeNames {
		m := k.newModel()
		if err := w.cluster.Node(name).Attach("document", m); err != nil {
			t.Fatal(err)
		}
		w.nodes = append(w.nodes, m)
		w.ports = append(w.ports, serve(t, func(c net.Conn) error { return m.Sync(t.Context(), c, original.SyncConfig{Live: true}) }))
	}
	w.mark = func(rng *rand.Rand, peer int, name string) { w.peerWrite(rng, peer, name, 1.0) }
	hourAgo := float64(time.Now().Add(-time.Hour).UnixMilli())
	for i := range 4 {
		w.call("create", id(i), k.name)
		w.online, w.time = append(w.online, false), append(w.time, hourAgo)
	}
	return w
}

func id(peer int) string { return fmt.Sprint("p", peer) }

// toggle disconnects a peer that is online, or connects it to a random node.
func (w *scenario[M]) toggle(rng *rand.Rand, peer int) {
	if w.online[peer] {
		w.call("disconnect", id(peer))
	} else {
		w.call("connect", id(peer), w.ports[rng.IntN(len(w.ports))])
	}
	w.online[peer] = !w.online[peer]
}

// peerWrite makes a peer write. Its timestamp often equals that of another peer's write.
func (w *scenario[M]) peerWrite(rng *rand.Rand, peer int, name string, value any) {
	w.time[peer] += float64(1 + rng.IntN(2))
	if ok := w.call("update", id(peer), w.change(name, value), w.time[peer]); ok != true {
		w.t.Fatalf("peer %s rejected its own write", id(peer))
	}
}

// settle reconnects all nodes and peers, and waits until each has every write. To detect that, each
// writes a unique name last.
func (w *scenario[M]) settle(rng *rand.Rand, round uint64) {
	w.t.Helper()
	w.cluster.Heal()
	marks := map[string]bool{}
	for i, online := range w.online {
		if !online {
			w.toggle(rng, i)
		}
		mark := fmt.Sprintf("%d-%s", round, id(i))
		w.mark(rng, i, mark)
		marks[mark] = true
	}
	for _, node := range w.nodes {
		missing := len(marks)
		seen := map[string]bool{}
		for name := range w.names(w.t.Context(), node) {
			if marks[name] && !seen[name] {
				seen[name] = true
				missing--
			}
			if missing == 0 {
				break
			}
		}
	}
	for i, node := range w.nodes {
		mark := fmt.Sprintf("%d-%s", round, nodeNames[i])
		if err := w.write(w.t.Context(), node, mark, 1.0); err != nil {
			w.t.Fatal(err)
		}
		for i := range w.online {
			w.call("until", id(i), mark)
		}
	}
	w.cluster.Agree()
}

// compare checks that all nodes and peers have the same state.
func (w *scenario[M]) compare(round uint64, events []string) {
	w.t.Helper()
	want := w.state(w.nodes[0])
	for i, node := range w.nodes {
		if got := w.state(node); !reflect.DeepEqual(got, want) {
			w.t.Errorf("history %d: node %s has\n%v\nbut node a has\n%v", round, nodeNames[i], got, want)
		}
	}
	for i := range w.online {
		if got := w.call("state", id(i)); !reflect.DeepEqual(got, want) {
			w.t.Errorf("history %d: peer %s has\n%v\nbut the nodes have\n%v", round, id(i), got, want)
		}
	}
	if w.t.Failed() {
		w.t.Fatalf("replay with -seed %d -histories 1:\n%s", round, strings.Join(events, "\n"))
	}
}

// historiesPerDocument is the number of histories that share one document.
const historiesPerDocument = 25

// runHistories runs random histories with values from value.
func runHistories[M handle](t *testing.T, k kind[M], value func(*rand.Rand) any) {
	t.Parallel()
	end := *seed + uint64(*histories)
	for from := *seed; from < end; from += historiesPerDocument {
		t.Run(fmt.Sprint("from=", from), func(t *testing.T) {
			w := newScenario(t, k)
			for round := from; round < min(from+historiesPerDocument, end); round++ {
				w.history(rand.New(rand.NewPCG(round, 0)), round, value)
			}
		})
	}
}

// history performs random writes, partitions, and reconnects, and then checks for convergence.
func (w *scenario[M]) history(rng *rand.Rand, round uint64, value func(*rand.Rand) any) {
	var events []string
	for range 1 + rng.IntN(30) {
		i, name, value := rng.IntN(4), fmt.Sprintf("%d/%d", round, rng.IntN(3)), value(rng)
		switch rng.IntN(11) {
		case 10:
			isolated := rng.IntN(len(nodeNames))
			others := slices.Delete(slices.Clone(nodeNames), isolated, isolated+1)
			w.cluster.Partition(nodeNames[isolated:isolated+1], others)
			events = append(events, fmt.Sprintf("%s is partitioned", nodeNames[isolated]))
		case 0, 1:
			w.toggle(rng, i)
			events = append(events, fmt.Sprintf("%s online: %v", id(i), w.online[i]))
		case 2:
			n := rng.IntN(len(w.nodes))
			if err := w.write(w.t.Context(), w.nodes[n], name, value); err != nil {
				w.t.Fatal(err)
			}
			events = append(events, fmt.Sprintf("%s writes %s %v", nodeNames[n], name, value))
		default:
			w.peerWrite(rng, i, name, value)
			events = append(events, fmt.Sprintf("%s writes %s %v at %v", id(i), name, value, w.time[i]))
		}
	}
	w.settle(rng, round)
	w.compare(round, events)
}

func change(name string, value any) any { return []any{name, value} }

var mapKind = kind[*original.Map[any]]{
	name:     "model",
	newModel: func() *original.Map[any] { return new(original.Map[any]) },
	write: func(ctx context.Context, m *original.Map[any], name string, value any) error {
		if value == nil {
			return m.Delete(ctx, name)
		}
		return m.Set(ctx, name, value)
	},
	names: func(ctx context.Context, m *original.Map[any]) iter.Seq[string] {
		return func(yield func(string) bool) {
			for c := range m.Watch(ctx) {
				if !yield(c.Key) {
					return
				}
			}
		}
	},
	state: func(m *original.Map[any]) any {
		all := maps.Collect(m.All())
		return all
	},
	change: change,
}

func TestRandomHistoriesOfMaps(t *testing.T) {
	runHistories(t, mapKind, func(rng *rand.Rand) any {
		if rng.IntN(8) == 0 {
			return nil
		}
		return float64(rng.IntN(9))
	})
}

var eventKind = kind[*original.Events]{
	name:     "events",
	newModel: func() *original.Events { return new(original.Events) },
	write: func(ctx context.Context, m *original.Events, name string, value any) error {
		return m.Emit(ctx, name, value)
	},
	names: func(ctx context.Context, m *original.Events) iter.Seq[string] {
		return func(yield func(string) bool) {
			for e := range m.Watch(ctx) {
				if !yield(e.Name) {
					return
				}
			}
		}
	},
	state: func(m *original.Events) any {
		var all []any
		for e := range m.All() {
			all = append(all, slices.Concat([]any{e.Name}, e.Args))
		}
		return all
	},
	change: change,
}

func TestRandomHistoriesOfEvents(t *testing.T) {
	runHistories(t, eventKind, func(rng *rand.Rand) any { return float64(rng.IntN(9)) })
}

var docKind = kind[*original.Doc]{
	name:     "doc",
	newModel: func() *original.Doc { return new(original.Doc) },
	write: func(ctx context.Context, m *original.Doc, name string, value any) error {
		switch value := value.(type) {
		case nil:
			return m.Delete(ctx, name)
		case original.Row:
			return m.Set(ctx, name, value)
		}
		return m.Set(ctx, name, original.Row{"mark": value})
	},
	names: func(ctx context.Context, m *original.Doc) iter.Seq[string] { return m.Watch(ctx) },
	state: func(m *original.Doc) any {
		all := map[string]any{}
		for name, row := range m.All() {
			shown := map[string]any{"id": name}
			maps.Copy(shown, row)
			all[name] = shown
		}
		return all
	},
	change: func(name string, value any) any {
		if _, ok := value.(original.Row); !ok && value != nil {
			value = original.Row{"mark": value}
		}
		return change(name, value)
	},
}

func TestRandomHistoriesOfDocs(t *testing.T) {
	runHistories(t, docKind, func(rng *rand.Rand) any {
		row := original.Row{}
		for len(row) == 0 {
			for _, column := range []string{"x", "y", "z"} {
				if rng.IntN(2) == 0 {
					row[column] = float64(rng.IntN(9))
				}
			}
		}
		return row
	})
}

// A deleted row disappears everywhere, even on peers that were offline, and can be set again.
func TestRowsAreDeletedEverywhere(t *testing.T) {
	t.Parallel()
	w := newScenario(t, docKind)
	w.mark = func(_ *rand.Rand, peer int, name string) {
		w.call("call", id(peer), "set", name, original.Row{"mark": 1})
	}
	rng := rand.New(rand.NewPCG(*seed, 0))
	w.settle(rng, 0)
	var events []string
	for round := uint64(1); round < 2*uint64(*histories); round++ {
		offline, actor, row := rng.IntN(4), rng.IntN(4), []string{"r", "s"}[rng.IntN(2)]
		w.toggle(rng, offline)
		value := any(original.Row{[]string{"x", "y"}[rng.IntN(2)]: float64(round)})
		if rng.IntN(3) == 0 {
			value = nil
		}
		if actor == offline {
			events = append(events, fmt.Sprintf("%s is offline, node a writes %s %v", id(offline), row, value))
			if err := w.write(t.Context(), w.nodes[0], row, value); err != nil {
				t.Fatal(err)
			}
		} else {
			events = append(events, fmt.Sprintf("%s is offline, %s writes %s %v", id(offline), id(actor), row, value))
			w.call("call", id(actor), "set", row, value)
		}
		w.settle(rng, round)
		w.compare(round, events)
	}
}

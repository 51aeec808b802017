package original_test

import (
	"context"
	"flag"
	"fmt"
	"io"
	"iter"
	"math/rand/v2"
	"net"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/gossiptest"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/original"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

var (
	histories = flag.Int("histories", 10, "random histories of each kind with peers of the original")
	seed      = flag.Uint64("seed", 0, "of the first random history")
)

// handle is the interface that Map, Events, and Doc share.
type handle interface {
	model.Handle
	Sync(ctx context.Context, rw io.ReadWriter, cfg original.SyncConfig) error
}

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
		w.t.Fatalf("%s does not take its own write", id(peer))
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
			w.t.Errorf("history %d: node %s shows\n%v\nnode a\n%v", round, nodeNames[i], got, want)
		}
	}
	for i := range w.online {
		if got := w.call("state", id(i)); !reflect.DeepEqual(got, want) {
			w.t.Errorf("history %d: peer %s shows\n%v\nnodes\n%v", round, id(i), got, want)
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
			events = append(events, fmt.Sprintf("%s is cut off", nodeNames[isolated]))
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

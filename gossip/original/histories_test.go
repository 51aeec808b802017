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
	name  string // the model's name in peer.js
	fresh func() M
	write func(ctx context.Context, m M, name string, value any) error // a nil value deletes
	names func(ctx context.Context, m M) iter.Seq[string]              // yields existing names, then changed ones
	show  func(m M) any                                                // the state, in the form that peers report

	change func(name string, value any) any // the change that a peer writes
}

// A scenario is a cluster of three nodes, and four JavaScript peers that connect and disconnect.
type world[M handle] struct {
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

func newWorld[M handle](t *testing.T, k kind[M]) *world[M] {
	w := &world[M]{peers: startPeers(t), kind: k, t: t, cluster: gossiptest.Start(t, nodeNames...)}
	for _, name := range nodeNames {
		m := k.fresh()
		if err := w.cluster.Node(name).Attach("document", m); err != nil {
			t.Fatal(err)
		}
		w.nodes = append(w.nodes, m)
		w.ports = append(w.ports, serve(t, func(c net.Conn) error { return m.Sync(t.Context(), c, original.SyncConfig{Live: true}) }))
	}
	w.mark = func(rng *rand.Rand, peer int, name string) { w.writes(rng, peer, name, 1.0) }
	hourAgo := float64(time.Now().Add(-time.Hour).UnixMilli())
	for i := range 4 {
		w.ask("create", id(i), k.name)
		w.online, w.time = append(w.online, false), append(w.time, hourAgo)
	}
	return w
}

func id(peer int) string { return fmt.Sprint("p", peer) }

// toggle disconnects a peer that is online, or connects it to a random node.
func (w *world[M]) move(rng *rand.Rand, peer int) {
	if w.online[peer] {
		w.ask("disconnect", id(peer))
	} else {
		w.ask("connect", id(peer), w.ports[rng.IntN(len(w.ports))])
	}
	w.online[peer] = !w.online[peer]
}

// peerWrite makes a peer write. Its timestamp often equals that of another peer's write.
func (w *world[M]) writes(rng *rand.Rand, peer int, name string, value any) {
	w.time[peer] += float64(1 + rng.IntN(2))
	if ok := w.ask("update", id(peer), w.change(name, value), w.time[peer]); ok != true {
		w.t.Fatalf("%s does not take its own write", id(peer))
	}
}

// settle reconnects all nodes and peers, and waits until each has every write. To detect that, each
// writes a unique name last.
func (w *world[M]) settle(rng *rand.Rand, round uint64) {
	w.t.Helper()
	w.cluster.Heal()
	marks := map[string]bool{}
	for i, online := range w.online {
		if !online {
			w.move(rng, i)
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
			w.ask("until", id(i), mark)
		}
	}
	w.cluster.Agree()
}

// compare checks that all nodes and peers have the same state.
func (w *world[M]) compare(round uint64, story []string) {
	w.t.Helper()
	want := w.show(w.nodes[0])
	for i, node := range w.nodes {
		if got := w.show(node); !reflect.DeepEqual(got, want) {
			w.t.Errorf("history %d: node %s shows\n%v\nnode a\n%v", round, nodeNames[i], got, want)
		}
	}
	for i := range w.online {
		if got := w.ask("state", id(i)); !reflect.DeepEqual(got, want) {
			w.t.Errorf("history %d: peer %s shows\n%v\nnodes\n%v", round, id(i), got, want)
		}
	}
	if w.t.Failed() {
		w.t.Fatalf("replay with -seed %d -histories 1:\n%s", round, strings.Join(story, "\n"))
	}
}

// historiesPerDocument is the number of histories that share one document.
const together = 25

// runHistories runs random histories with values from value.
func run[M handle](t *testing.T, k kind[M], value func(*rand.Rand) any) {
	t.Parallel()
	end := *seed + uint64(*histories)
	for from := *seed; from < end; from += together {
		t.Run(fmt.Sprint("from=", from), func(t *testing.T) {
			w := newWorld(t, k)
			for round := from; round < min(from+together, end); round++ {
				w.history(rand.New(rand.NewPCG(round, 0)), round, value)
			}
		})
	}
}

// history performs random writes, partitions, and reconnects, and then checks for convergence.
func (w *world[M]) history(rng *rand.Rand, round uint64, value func(*rand.Rand) any) {
	var story []string
	for range 1 + rng.IntN(30) {
		i, name, value := rng.IntN(4), fmt.Sprintf("%d/%d", round, rng.IntN(3)), value(rng)
		switch rng.IntN(11) {
		case 10:
			lone := rng.IntN(len(nodeNames))
			others := slices.Delete(slices.Clone(nodeNames), lone, lone+1)
			w.cluster.Partition(nodeNames[lone:lone+1], others)
			story = append(story, fmt.Sprintf("%s is cut off", nodeNames[lone]))
		case 0, 1:
			w.move(rng, i)
			story = append(story, fmt.Sprintf("%s online: %v", id(i), w.online[i]))
		case 2:
			n := rng.IntN(len(w.nodes))
			if err := w.write(w.t.Context(), w.nodes[n], name, value); err != nil {
				w.t.Fatal(err)
			}
			story = append(story, fmt.Sprintf("%s writes %s %v", nodeNames[n], name, value))
		default:
			w.writes(rng, i, name, value)
			story = append(story, fmt.Sprintf("%s writes %s %v at %v", id(i), name, value, w.time[i]))
		}
	}
	w.settle(rng, round)
	w.compare(round, story)
}

//go:build long

package docs_test

import (
	"context"
	"errors"
	"fmt"
	"log"
	"maps"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/memnet"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// This is the worked conflict in gossip/docs/how-it-works.md.
func Example_conflict() {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()

	network := memnet.New(memnet.Config{})
	nodeA, a := startWithMap(ctx, network, "a")
	defer nodeA.Close()
	nodeB, b := startWithMap(ctx, network, "b")
	defer nodeB.Close()

	exchange := func() {
		check(nodeA.Await(ctx, nodeB.Token()))
		check(nodeB.Await(ctx, nodeA.Token()))
	}
	show := func(when string) {
		fmt.Printf("%-7s a: %v\n", when, maps.Collect(a.All()))
		fmt.Printf("%-7s b: %v\n", "", maps.Collect(b.All()))
	}

	check(a.Set(ctx, "sea", "blue"))
	check(a.Set(ctx, "sky", "blue"))
	exchange()
	show("before")

	network.Partition([]string{"a"}, []string{"b"})
	check(writeApart(ctx, a, b))
	show("apart")

	network.Heal()
	exchange()
	show("healed")

	// Output:
	// before  a: map[sea:blue sky:blue]
	//         b: map[sea:blue sky:blue]
	// apart   a: map[sky:gray sun:red]
	//         b: map[sea:green sky:pink]
	// healed  a: map[sky:pink sun:red]
	//         b: map[sky:pink sun:red]
}

func writeApart(ctx context.Context, a, b *model.Map[string]) error {
	first := errors.Join(a.Set(ctx, "sky", "gray"), b.Set(ctx, "sea", "green"))
	time.Sleep(10 * time.Millisecond) // the remaining writes are later
	later := errors.Join(b.Set(ctx, "sky", "pink"), a.Delete(ctx, "sea"), a.Set(ctx, "sun", "red"))
	return errors.Join(first, later)
}

// startWithMap starts a node on the network, and attaches a map to it.
func startWithMap(ctx context.Context, network *memnet.Network, name string) (*gossip.Node, *model.Map[string]) {
	endpoint, err := network.Join(name)
	check(err)
	node, err := gossip.Start(ctx, gossip.Config{Name: name, Transport: endpoint})
	check(err)

	colors := new(model.Map[string])
	check(node.Attach("colors", colors))
	return node, colors
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

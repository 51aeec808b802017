package gossip_test

import (
	"context"
	"fmt"
	"log"
	"net"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// Sync replicates all of a node's spaces. To share only some spaces, keep the private ones on a
// separate node in the same process.
func ExampleNode_Sync_someSpaces() {
	ctx := context.Background()
	attach := func(name, space string) (*gossip.Node, *model.Map[string]) {
		n, err := gossip.Start(ctx, gossip.Config{Name: name, Bind: "127.0.0.1:0"})
		if err != nil {
			log.Fatal(err)
		}
		m := new(model.Map[string])
		if err := n.Attach(space, m); err != nil {
			log.Fatal(err)
		}
		return n, m
	}
	private, salaries := attach("office-private", "salaries")
	defer private.Close()
	shared, prices := attach("office", "prices")
	defer shared.Close()
	shop, copied := attach("shop", "prices")
	defer shop.Close()
	if err := salaries.Set(ctx, "ann", "5,000"); err != nil {
		log.Fatal(err)
	}
	if err := prices.Set(ctx, "pen", "2.50"); err != nil {
		log.Fatal(err)
	}

	here, there := net.Pipe()
	ended := make(chan error)
	go func() { ended <- shop.Sync(ctx, there, gossip.SyncConfig{}) }()
	if err := shared.Sync(ctx, here, gossip.SyncConfig{}); err != nil {
		log.Fatal(err)
	}
	if err := <-ended; err != nil {
		log.Fatal(err)
	}
	fmt.Println(copied.Get("pen"))
	for _, s := range shop.Status().Spaces {
		fmt.Println("the shop has", s.Space)
	}
	// Output:
	// 2.50 true
	// the shop has prices
}

package gossip_test

import (
	"bytes"
	"context"
	"fmt"
	"log"
	"net"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// Two nodes that are not members of one cluster replicate over a stream, here an in-memory pipe.
// One of them then writes a dump, from which a third node loads the full state.
func ExampleNode_Sync() {
	ctx := context.Background()
	names := []string{"desk", "laptop", "attic"}
	nodes, notes := make([]*gossip.Node, len(names)), make([]model.Map[string], len(names))
	for i, name := range names {
		var err error
		if nodes[i], err = gossip.Start(ctx, gossip.Config{Name: name, Bind: "127.0.0.1:0"}); err != nil {
			log.Fatal(err)
		}
		defer nodes[i].Close()
		if err := nodes[i].Attach("notes", &notes[i]); err != nil {
			log.Fatal(err)
		}
		if err := notes[i].Set(ctx, name, "was here"); err != nil {
			log.Fatal(err)
		}
	}

	here, there := net.Pipe()
	ended := make(chan error)
	go func() { ended <- nodes[1].Sync(ctx, there, gossip.SyncConfig{}) }()
	err := nodes[0].Sync(ctx, here, gossip.SyncConfig{Header: func(h gossip.SyncHeader) error {
		fmt.Println("met", h.Node)
		return nil // returning an error would reject the peer
	}})
	if err != nil {
		log.Fatal(err)
	}
	if err := <-ended; err != nil {
		log.Fatal(err)
	}
	fmt.Println(notes[0].Get("laptop"))

	var file bytes.Buffer
	if err := nodes[1].Sync(ctx, &file, gossip.SyncConfig{WriteOnly: true}); err != nil {
		log.Fatal(err)
	}
	if err := nodes[2].Sync(ctx, &file, gossip.SyncConfig{ReadOnly: true}); err != nil {
		log.Fatal(err)
	}
	fmt.Println("the attic has", notes[2].Len(), "notes")
	// Output:
	// met laptop
	// was here true
	// the attic has 3 notes
}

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

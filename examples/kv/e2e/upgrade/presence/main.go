//go:build system

// Command presence runs a node that sets a value in a Presence. It prints its address, and then all
// values whenever they change. Its arguments are its name, address, value, and seeds. With an empty
// value, it does not attach the space.
package main

import (
	"context"
	"fmt"
	"log"
	"maps"
	"os"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

func main() {
	if len(os.Args) < 4 {
		log.Fatal("usage: presence NAME ADDRESS VALUE [SEED...]")
	}
	ctx := context.Background()
	node, err := gossip.Start(ctx, gossip.Config{Name: os.Args[1], Bind: os.Args[2], Join: os.Args[4:]})
	if err != nil {
		log.Fatal(err)
	}
	var roles model.Presence[string]
	if value := os.Args[3]; value != "" {
		if err := node.Attach("roles", &roles); err != nil {
			log.Fatal(err)
		}
		if err := roles.Set(ctx, value); err != nil {
			log.Fatal(err)
		}
	}
	fmt.Println("address", node.Status().Addr)
	last := ""
	for range time.Tick(10 * time.Millisecond) {
		if values := fmt.Sprint(maps.Collect(roles.All())); values != last {
			fmt.Println(values)
			last = values
		}
	}
}

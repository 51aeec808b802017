package gossip_test

import (
	"context"
	"fmt"
	"log"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/memnet"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// Two nodes share a map. They run in one process here, but would normally run on different
// machines.
func ExampleStart() {
	ctx := context.Background()
	start := func(name string, seeds ...string) (*gossip.Node, *model.Map[string]) {
		node, err := gossip.Start(ctx, gossip.Config{Name: name, Bind: "127.0.0.1:0", Join: seeds})
		if err != nil {
			log.Fatal(err)
		}
		colors := new(model.Map[string])
		if err := node.Attach("colors", colors); err != nil {
			log.Fatal(err)
		}
		return node, colors
	}
	a, colorsA := start("a")
	defer a.Leave(context.Background())
	b, colorsB := start("b", a.Status().Addr)
	defer b.Leave(context.Background())

	if err := colorsA.Set(ctx, "sky", "blue"); err != nil {
		log.Fatal(err)
	}
	// Writes replicate in the background. Wait until node b has node a's writes.
	if err := b.Await(ctx, a.Token()); err != nil {
		log.Fatal(err)
	}
	fmt.Println(colorsB.Get("sky"))
	// Output: blue true
}

// Tests can replace sockets with an in-memory network.
func ExampleConfig_transport() {
	ctx := context.Background()
	net := memnet.New(memnet.Config{Seed: 1})
	var maps [3]model.Map[int]
	for i := range maps {
		name := fmt.Sprint("node", i)
		endpoint, err := net.Join(name)
		if err != nil {
			log.Fatal(err)
		}
		node, err := gossip.Start(ctx, gossip.Config{Name: name, Transport: endpoint})
		if err != nil {
			log.Fatal(err)
		}
		defer node.Close()
		if err := node.Attach("numbers", &maps[i]); err != nil {
			log.Fatal(err)
		}
	}
	if err := maps[0].Set(ctx, "seven", 7); err != nil {
		log.Fatal(err)
	}
	for maps[1].Len()+maps[2].Len() < 2 {
		time.Sleep(10 * time.Millisecond) // wait for the write to replicate
	}
	fmt.Println(maps[2].Get("seven"))
	// Output: 7 true
}

// This example limits a space to 1,000 sessions, each of which expires after its TTL. The limit applies
// to local writes, so several nodes together can exceed it.
func ExampleNode_AttachWith() {
	ctx := context.Background()
	node, err := gossip.Start(ctx, gossip.Config{Name: "amy", Bind: "127.0.0.1:0"})
	if err != nil {
		log.Fatal(err)
	}
	defer node.Close()
	var sessions model.Map[string]
	if err := node.AttachWith("sessions", &sessions, gossip.SpaceConfig{MaxKeys: 1000}); err != nil {
		log.Fatal(err)
	}
	if err := sessions.SetTTL(ctx, "4711", "bob", time.Hour); err != nil {
		log.Fatal(err) // gossip.ErrQuota if the space is full
	}
	for c := range sessions.Watch(ctx, model.WatchConfig{State: true}) {
		if c.Deleted {
			fmt.Println(c.Key, "has ended,", sessions.Len(), "left")
			break
		}
		if !c.Existed {
			fmt.Println(c.Key, "is", c.Value)
			// Shorten the session, so that the example need not wait for an hour.
			if err := sessions.SetTTL(ctx, c.Key, c.Value, 50*time.Millisecond); err != nil {
				log.Fatal(err)
			}
		}
	}
	// Output:
	// 4711 is bob
	// 4711 has ended, 0 left
}

// MemberEvents yields the current members first, and then each change.
func ExampleNode_MemberEvents() {
	ctx := context.Background()
	net := memnet.New(memnet.Config{})
	endpoint, err := net.Join("amy")
	if err != nil {
		log.Fatal(err)
	}
	node, err := gossip.Start(ctx, gossip.Config{Name: "amy", Transport: endpoint})
	if err != nil {
		log.Fatal(err)
	}
	defer node.Close()
	if _, err := net.Join("bob"); err != nil {
		log.Fatal(err)
	}
	for e := range node.MemberEvents(ctx) {
		fmt.Println(e.Name, e.State)
		if e.Name == "bob" {
			break
		}
	}
	// Output:
	// amy alive
	// bob alive
}

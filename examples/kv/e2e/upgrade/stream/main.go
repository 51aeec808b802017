//go:build system

// Command stream runs a node that sets the key "old", syncs once with the node at an address, and
// prints all keys. It must also compile with the previous release.
//
//	stream [-client] ADDRESS
package main

import (
	"context"
	"flag"
	"fmt"
	"log"
	"maps"
	"net"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

func main() {
	client := flag.Bool("client", false, "treat the other end as a client")
	flag.Parse()
	if err := run(context.Background(), flag.Arg(0), gossip.SyncConfig{Client: *client}); err != nil {
		log.Fatal(err)
	}
}

func run(ctx context.Context, addr string, cfg gossip.SyncConfig) error {
	node, err := gossip.Start(ctx, gossip.Config{Name: "old", Bind: "127.0.0.1:0"})
	if err != nil {
		return err
	}
	var keys model.Map[int]
	if err := node.Attach("keys", &keys); err != nil {
		return err
	}
	if err := keys.Set(ctx, "old", 1); err != nil {
		return err
	}

	conn, err := net.Dial("tcp", addr)
	if err != nil {
		return err
	}
	defer conn.Close()
	if err := node.Sync(ctx, conn, cfg); err != nil {
		return err
	}

	fmt.Println("keys", maps.Collect(keys.All()))
	return node.Close()
}

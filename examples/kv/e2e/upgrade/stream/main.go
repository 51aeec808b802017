//go:build system

// Command stream runs a node that sets a key of the kv daemon's space, syncs once with the node at
// an address, and prints all keys and its count of forks. It must also compile with the previous
// release.
//
//	stream [-client] [-dir DIR] [-set KEY] [ADDRESS]
package main

import (
	"context"
	"flag"
	"fmt"
	"log"
	"maps"
	"net"
	"slices"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

var (
	client = flag.Bool("client", false, "treat the other end as a client")
	dir    = flag.String("dir", "", "`directory` for the node's state")
	key    = flag.String("set", "", "`key` to set before the sync")
)

func main() {
	flag.Parse()
	if err := run(context.Background(), flag.Arg(0)); err != nil {
		log.Fatal(err)
	}
}

func run(ctx context.Context, addr string) error {
	node, err := gossip.Start(ctx, gossip.Config{Name: "old", Cluster: "kv", Bind: "127.0.0.1:0", Dir: *dir})
	if err != nil {
		return err
	}
	var keys model.Map[[]byte]
	if err := node.Attach("kv", &keys); err != nil {
		return err
	}

	if *key != "" {
		if err := keys.Set(ctx, *key, []byte("v")); err != nil {
			return err
		}
	}
	if addr != "" {
		if err := syncWith(ctx, node, addr); err != nil {
			return err
		}
	}

	fmt.Println("keys", slices.Sorted(maps.Keys(maps.Collect(keys.All()))))
	fmt.Println("forks", node.Status().Stats.Forks)
	return node.Close()
}

func syncWith(ctx context.Context, node *gossip.Node, addr string) error {
	conn, err := net.Dial("tcp", addr)
	if err != nil {
		return err
	}
	defer conn.Close()
	return node.Sync(ctx, conn, gossip.SyncConfig{Client: *client})
}

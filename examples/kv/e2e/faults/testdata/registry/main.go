// Registry registers its arguments, and prints a service's endpoints whenever they change.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"log"
	"maps"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

func main() {
	name := flag.String("name", "", "unique node name")
	bind := flag.String("bind", "127.0.0.1:7946", "gossip address")
	join := flag.String("join", "", "space-separated seed addresses")
	dir := flag.String("dir", "", "optional data directory")
	flag.Parse()

	cfg := gossip.Config{Name: *name, Bind: *bind, Join: strings.Fields(*join), Dir: *dir, Key: []byte("0123456789abcdef")}
	if err := run(cfg, flag.Args()); err != nil {
		log.Fatal(err)
	}
}

func run(cfg gossip.Config, endpoints []string) (err error) {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	node, err := gossip.Start(ctx, cfg)
	if err != nil {
		return err
	}
	defer func() {
		leaving, cancel := context.WithTimeout(context.Background(), 10*time.Second) // ctx may have ended
		defer cancel()
		err = errors.Join(err, node.Leave(leaving))
	}()

	var services model.PresenceMap[string]
	if err := node.Attach("services", &services); err != nil {
		return err
	}
	for _, endpoint := range endpoints {
		service, addr, ok := strings.Cut(endpoint, "=")
		if !ok {
			return fmt.Errorf("%q is not SERVICE=ADDRESS", endpoint)
		}
		if err := services.Set(ctx, service, addr); err != nil {
			return err
		}
	}
	for change := range services.Watch(ctx, model.WatchConfig{State: true}) {
		fmt.Println(change.Key, maps.Collect(services.Get(change.Key)))
	}
	return nil
}

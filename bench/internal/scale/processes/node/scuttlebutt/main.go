// Command scuttlebutt is a node of bench scale with the library's default configuration. It uses
// only the API of release 0.10.
package main

import (
	"context"

	"github.com/insecure-scuttlebutt/scuttlebutt/bench/internal/scale/processes/node"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

const tagName = "generation"

func main() { node.Main(run) }

func run(c node.Config, reporter *node.Reporter) error {
	cfg := gossip.Config{Name: c.Name, Bind: c.Bind.String(), Join: c.Seeds, Key: c.Key}
	if c.Tag != "" {
		cfg.Tags = map[string]string{tagName: c.Tag}
	}

	ctx := context.Background()
	n, err := gossip.Start(ctx, cfg)
	if err != nil {
		return err
	}
	if err := n.Attach("data", new(model.Map[string])); err != nil {
		return err
	}

	for e := range n.MemberEvents(ctx) {
		reporter.Report(e.Name, e.Tags[tagName], e.Live())
	}
	return n.Err()
}

// Command scuttlebutt is a node of bench scale with the library's default configuration. It uses
// only the API of release 0.10.
package main

import (
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/bench/internal/scale/processes/node"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

const (
	tagName   = "generation"
	space     = "data"
	valueSize = 100
)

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
	data := new(model.Map[string])
	if err := n.Attach(space, data); err != nil {
		return err
	}

	stopped := make(chan struct{})
	go func() {
		defer close(stopped)
		for e := range n.MemberEvents(ctx) {
			reporter.Report(e.Name, e.Tags[tagName], e.Live())
		}
	}()

	for err == nil {
		select {
		case <-stopped:
			return cmp.Or(n.Err(), gossip.ErrClosed)
		case command := <-c.Commands:
			switch command.Op {
			case node.Leave:
				return leave(ctx, n)
			case node.Set:
				err = data.Set(ctx, node.Key(command.Key), randomValue())
			case node.Delete:
				err = data.Delete(ctx, node.Key(command.Key))
			case node.Watch:
				go reportArrivals(ctx, data, reporter)
			case node.Count:
				go reportCounts(n, reporter)
			case node.Await:
				go reportCollected(n, reporter)
			default:
				err = fmt.Errorf("unknown command %d", command.Op)
			}
		}
	}
	return err
}

func leave(ctx context.Context, n *gossip.Node) error {
	ctx, cancel := context.WithTimeout(ctx, node.LeaveTimeout)
	defer cancel()
	return n.Leave(ctx)
}

func randomValue() string {
	value := make([]byte, valueSize)
	_, _ = rand.Read(value) // it never fails
	return string(value)
}

func reportArrivals(ctx context.Context, data *model.Map[string], reporter *node.Reporter) {
	for change := range data.Watch(ctx, model.WatchConfig{State: true}) {
		if !change.Deleted {
			reporter.ReportArrival(change.Key)
		}
	}
}

func reportCounts(n *gossip.Node, reporter *node.Reporter) {
	reported := 0
	for range time.Tick(node.CountInterval) {
		for _, s := range n.Status().Spaces {
			if s.Space == space && s.Updates != reported {
				reported = s.Updates
				reporter.ReportCount(reported)
			}
		}
	}
}

// reportCollected relies on each running node having one vector entry, for its tag.
func reportCollected(n *gossip.Node, reporter *node.Reporter) {
	for range time.Tick(node.CountInterval) {
		s := n.Status()
		if s.Oldest.IsZero() && s.Vector.Len() == s.Peers+1 {
			reporter.ReportCollected()
			return
		}
	}
}

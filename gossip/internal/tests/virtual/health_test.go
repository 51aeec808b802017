//go:build long || race

package virtual

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/gossiptest"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/memnet"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// Drain waits until another member has the node's earlier writes, however long they take to arrive.
func TestDrainFollowsEarlierWrites(t *testing.T) {
	t.Parallel()
	bubble.Test(t, func(t *testing.T) {
		net := memnet.New(memnet.Config{})
		a, b := fixture.Start(t, net, "a"), fixture.Start(t, net, "b")
		fixture.Must(t, a.Synced(t.Context()))
		net.SetBandwidth("b", 1_000_000)
		net.SetFaults(memnet.Faults{Loss: 0.1})
		const keys = 100
		for i := range keys {
			a.Set(t, fmt.Sprint(i), strings.Repeat("x", 15_000))
		}
		fixture.Must(t, a.Drain(t.Context()))
		if got := b.Map.Len(); got != keys {
			t.Errorf("after Drain, b has %d keys, want %d", got, keys)
		}
	})
}

// Two emptied nodes and a new one wait until a node with an intact store starts, or the operator gives up.
func TestEmptyNodesDoNotVouch(t *testing.T) {
	t.Parallel()
	for _, giveUp := range []bool{false, true} {
		bubble.Test(t, func(t *testing.T) {
			net, root := memnet.New(memnet.Config{}), t.TempDir()
			start := func(name string) *fixture.Node {
				return fixture.Start(t, net, name, func(c *gossip.Config) { c.Dir, c.Refill = filepath.Join(root, name), true })
			}
			nodes := []*fixture.Node{start("a"), start("b"), start("c")}
			nodes[0].Set(t, "k", "v")
			fixture.Must(t, nodes[0].Confirm(t.Context(), 3))
			for _, n := range nodes {
				fixture.Must(t, n.Synced(t.Context())) // a store that was never synced is not intact
			}
			for _, n := range nodes {
				fixture.Must(t, n.Close())
			}
			for _, name := range []string{"a", "b"} {
				logs, _ := filepath.Glob(filepath.Join(root, name, "log-*"))
				flipBit(t, logs[0], 100)
			}
			net = memnet.New(memnet.Config{})
			nodes = []*fixture.Node{start("a"), start("b"), start("new")}
			time.Sleep(30 * time.Second)
			fixture.Must(t, nodes[2].Close())
			nodes[2] = start("new") // it now has a store, but still no data
			time.Sleep(30 * time.Second)
			for _, n := range nodes {
				if n.Status().Synced {
					t.Fatalf("%s is synced without the data", n.Name)
				}
			}
			if got := nodes[0].Status().Problems; len(got) != 1 || got[0].Kind != "refill" || !strings.Contains(got[0].Text, `"bare"`) {
				t.Errorf("the problems are %v, want one that names the remedy", got)
			}
			keys := 1
			if giveUp {
				fixture.Must(t, errors.Join(nodes[0].Close(), os.Remove(filepath.Join(root, "a", "bare"))))
				nodes[0], keys = start("a"), 0
			} else {
				nodes = append(nodes, start("c"))
			}
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			for _, n := range nodes {
				if err := n.Synced(ctx); err != nil || n.Map.Len() != keys || len(n.Status().Problems) > 0 {
					t.Errorf("%s: Synced = %v with %d keys and the problems %v, want nil with %d and none", n.Name, err, n.Map.Len(), n.Status().Problems, keys)
				}
			}
		})
	}
}

// If expired values fill a quota, the error names the failed member, and its remedy works.
func TestQuotaErrorNamesFailedMember(t *testing.T) {
	t.Parallel()
	bubble.Test(t, func(t *testing.T) {
		c, ctx := gossiptest.Start(t, "a", "lost"), t.Context()
		var m model.Map[string]
		fixture.Must(t, c.Node("a").AttachWith("m", &m, gossip.SpaceConfig{MaxBytes: 10_000}))
		c.Agree()
		fixture.Must(t, c.Node("lost").Close())
		set := func() error { return m.SetTTL(ctx, time.Now().String(), strings.Repeat("x", 1000), time.Second) }
		var err error
		for i := 0; i < 20 && err == nil; i++ {
			time.Sleep(10 * time.Second)
			err = set()
		}
		if !errors.Is(err, gossip.ErrQuota) || !strings.Contains(err.Error(), "waiting for lost; restart or retire") {
			t.Fatalf("got %v, want ErrQuota with the member and the remedy", err)
		}
		fixture.Must(t, c.Node("a").Retire(ctx, "lost"))
		fixture.Eventually(t, 5*time.Minute, "writes succeed again", func() bool { return set() == nil })
	})
}

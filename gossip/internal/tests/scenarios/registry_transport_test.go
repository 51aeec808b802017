//go:build long || race

package scenarios

import (
	"slices"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/gossiptest"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/memnet"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// A staticTransport lists every member as alive, without an incarnation, so it does not reveal restarts.
type staticTransport struct{ transport.Transport }

func (s staticTransport) Members() ([]transport.Member, <-chan struct{}) {
	members, changed := s.Transport.Members()
	members = slices.Clone(members)
	for i := range members {
		members[i].State = transport.Alive
		members[i].Incarnation = [16]byte{}
	}
	return members, changed
}

func TestWithdrawalEndsWithProcess(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		network, ctx := gossiptest.Start(t).Network, t.Context()
		network.SetFaults(memnet.Faults{MinDelay: time.Millisecond})
		startStatic := func(name string) *gossip.Node {
			endpoint, err := network.Join(name)
			must(t, err)
			n, err := gossip.Start(ctx, gossip.Config{Name: name, Transport: staticTransport{endpoint}})
			must(t, err)
			t.Cleanup(func() { _ = n.Close() }) // the test may have closed it
			must(t, n.Synced(ctx))
			return n
		}
		seen := attach(t, startStatic("b"))
		for i, withdraws := range []bool{false, true, false, false} {
			a := startStatic("a")
			own := attach(t, a)
			must(t, own.role.Set(ctx, "v"), own.services.Set(ctx, "web", "v"), a.Confirm(ctx, 2))
			if seen.count() != 2 {
				t.Errorf("process %d is running: b shows %d values, want 2", i, seen.count())
			}
			if withdraws {
				must(t, a.Withdraw(ctx))
			}
			must(t, a.Leave(ctx))
			gossiptest.Eventually(t, "the values are hidden", func() bool { return seen.count() == 0 })
		}
	})
}

// An anonymousTransport reports no incarnations, so it does not reveal a restart that is faster than failure detection.
type anonymousTransport struct{ *memnet.Endpoint }

func (a anonymousTransport) Members() ([]transport.Member, <-chan struct{}) {
	members, changed := a.Endpoint.Members()
	members = slices.Clone(members)
	for i := range members {
		members[i].Incarnation = [16]byte{}
	}
	return members, changed
}

// The reader keeps a member's freed tags and metadata. The member restarts unnoticed, and so never restores or deletes them.
func TestKeptTagsEndAfterUnnoticedRestart(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		network, ctx := gossiptest.Start(t).Network, t.Context()
		network.SetFaults(memnet.Faults{MinDelay: 10 * time.Millisecond, Calls: true})
		start := func(cfg gossip.Config) *gossip.Node {
			endpoint, err := network.Join(cfg.Name)
			must(t, err)
			cfg.Transport = anonymousTransport{endpoint}
			cfg.RemoveAfter = 30 * time.Second
			n, err := gossip.Start(ctx, cfg)
			must(t, err)
			t.Cleanup(func() { _ = n.Close() }) // a crashed node returns an error
			must(t, n.Synced(ctx))
			return n
		}
		start(gossip.Config{Name: "a"})
		start(gossip.Config{Name: "b"})
		var files model.Map[[]byte]
		must(t, start(gossip.Config{Name: "c"}).Attach("files", &files))
		reader := start(gossip.Config{Name: "reader"})
		owner := start(gossip.Config{Name: "owner", Metadata: []byte("old"), Tags: map[string]string{"version": "old"}})
		must(t, owner.Confirm(ctx, gossip.All))

		network.Partition([]string{"owner", "reader"})
		fill(t, &files, 100)
		time.Sleep(45 * time.Second)
		network.SetBandwidth("owner", 64_000)
		network.Heal()
		time.Sleep(10 * time.Second)
		if m := memberOf(reader, "owner"); m.Tags == nil || m.Metadata == nil {
			t.Fatalf("before the restart, the member has the tags %v and the metadata %q", m.Tags, m.Metadata)
		}

		network.Crash("owner")
		<-owner.Done() // a node stops when its transport is closed
		network.SetBandwidth("owner", 0)
		start(gossip.Config{Name: "owner"})
		time.Sleep(5 * time.Minute)
		if m := memberOf(reader, "owner"); m.Tags != nil || m.Metadata != nil {
			t.Errorf("after the restart, the member has the tags %v and the metadata %q, want none", m.Tags, m.Metadata)
		}
	})
}

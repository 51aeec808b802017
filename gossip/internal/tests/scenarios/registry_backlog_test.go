//go:build long || race

package scenarios

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/gossiptest"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// A slowReturn is a partition between the owner of two presence values and their reader. After it heals, the
// owner's map takes about 16 seconds to arrive.
type slowReturn struct {
	cluster        *gossiptest.Cluster
	owner, reader  *gossip.Node
	own, seen      *registry
	sent, received model.Map[[]byte]
}

func partitionOwner(t *testing.T) *slowReturn {
	c := gossiptest.StartWith(t, func(string) gossip.Config { return gossip.Config{Flow: gossip.FlowOff} }, "a", "b")
	s := &slowReturn{cluster: c, owner: c.Node("a"), reader: c.Node("b")}
	s.own, s.seen = register(t, s.owner, s.reader)
	must(t, s.owner.Attach("bulk", &s.sent), s.reader.Attach("bulk", &s.received))
	c.Partition([]string{"a"})
	c.Agree()
	return s
}

func (s *slowReturn) writeBacklog(t *testing.T) {
	random := rand.NewChaCha8([32]byte{})
	value := make([]byte, 10_000)
	for i := range 1600 {
		_, err := random.Read(value)
		must(t, err, s.sent.Set(t.Context(), fmt.Sprint(i), value))
	}
}

func (s *slowReturn) heal() {
	s.cluster.Network.SetBandwidth("a", 8e6)
	s.cluster.Network.Heal()
	awaitListed(s.reader, 1)
}

func (s *slowReturn) checkVisibleBeforeBacklog(t *testing.T) {
	t.Helper()
	if got := s.seen.role.Len(); got != 1 {
		t.Errorf("the reader shows %d roles, want 1", got)
	}
	if s.received.Len() == s.sent.Len() {
		t.Error("the wait lasted until the whole map had arrived")
	}
}

func TestBacklogHidesNothing(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		s := partitionOwner(t)
		s.writeBacklog(t)
		must(t, s.own.role.Set(t.Context(), "refreshed"), s.own.services.Delete(t.Context(), "other"))
		s.heal()
		gossiptest.Eventually(t, "the values return", func() bool { return s.seen.count() == 2 })
		s.checkVisibleBeforeBacklog(t)
	})
}

func TestAwaitDoesNotWaitForLaterWrites(t *testing.T) {
	for _, timeout := range []time.Duration{10 * time.Millisecond, time.Hour} {
		t.Logf("timeout %v", timeout)
		bubble.Test(t, func(t *testing.T) {
			s := partitionOwner(t)
			token := s.owner.Token()
			s.writeBacklog(t)
			must(t, s.own.services.Delete(t.Context(), "web"))
			s.heal()
			ctx, cancel := context.WithTimeout(t.Context(), timeout)
			defer cancel()
			must(t, s.reader.Await(ctx, token), ctx.Err())
			s.checkVisibleBeforeBacklog(t)
		})
	}
}

func TestConfirmDoesNotWaitForLaterWrites(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		s := partitionOwner(t)
		must(t, s.sent.Set(t.Context(), "early", nil))
		done := make(chan error, 1)
		go func() { done <- s.owner.Confirm(t.Context(), gossip.All) }()
		synctest.Wait() // Confirm must not cover the backlog
		s.writeBacklog(t)
		must(t, s.own.services.Delete(t.Context(), "web"))
		s.heal()
		must(t, <-done)
		s.checkVisibleBeforeBacklog(t)
	})
}

func TestSyncDoesNotWaitForBacklogOfOtherMember(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		s := partitionOwner(t)
		other := gossiptest.Start(t, "other").Node("other")
		s.writeBacklog(t)
		must(t, s.own.services.Delete(t.Context(), "web"))
		s.heal()
		near, far := net.Pipe()
		done := make(chan error, 1)
		go func() { done <- other.Sync(t.Context(), far, gossip.SyncConfig{}) }()
		must(t, s.reader.Sync(t.Context(), near, gossip.SyncConfig{}), <-done)
		s.checkVisibleBeforeBacklog(t)
	})
}

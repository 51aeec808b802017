//go:build system

package upgrade

import (
	"errors"
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/gossiptest"
)

// Both releases answer a call to a service that they lack, and the caller stays a member.
func TestCallsToTwoReleases(t *testing.T) {
	t.Parallel()
	old, now := newDaemon(t, "old"), newDaemon(t, "now")
	old.start(previous, nil)
	now.start(current, []string{old.gossip})
	// The seed is the previous release, which must pass on the other daemon's flag.
	caller, err := gossip.Start(t.Context(), gossip.Config{
		Name: "caller", Cluster: "kv", Bind: "127.0.0.1:0", Key: []byte("0123456789abcdef"), Join: []string{old.gossip},
	})
	if err != nil {
		t.Fatal(err)
	}
	defer caller.Close()
	gossiptest.Eventually(t, "the caller knows both daemons", func() bool { return caller.Status().Peers == 2 })
	for _, d := range []*daemon{old, now} {
		if _, err := caller.Dial(t.Context(), d.name, "no such service"); !errors.Is(err, gossip.ErrNoService) {
			t.Errorf("call to %s: got %v, want %v", d.release.name, err, gossip.ErrNoService)
		}
		gossiptest.Eventually(t, "the caller is a member", func() error { return d.checkLists(member{"caller", caller.Status().Addr, "alive"}) })
	}
	if peers := caller.Status().Peers; peers != 2 {
		t.Errorf("the caller has %d peers after its calls, want 2", peers)
	}
}

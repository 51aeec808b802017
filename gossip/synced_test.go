package gossip

import (
	"fmt"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/logqueue"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/memnet"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

const joinTimeout = 5 * time.Second // the default of Config.JoinTimeout

// isSynced reports what a node says without waiting.
func isSynced(n *Node) bool { return n.Status().Synced }

// A node with seeds that finds nobody when it starts does not consider itself alone at once.
func TestSyncedWhenFoundLate(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		net := memnet.New(memnet.Config{Faults: memnet.Faults{MinDelay: time.Millisecond}})
		a := startOn(t, net, "a")
		for i := range 100 {
			set(t, &a.m, fmt.Sprint(i), "v")
		}
		endpoint, err := net.Join("young")
		if err != nil {
			t.Fatal(err)
		}
		net.Partition([]string{"young"})
		time.Sleep(time.Minute) // until young has no live peer
		// Start would reject Join together with Transport.
		cfg := Config{Name: "young", Transport: endpoint, Join: []string{"seed"}, Seed: 1}.withDefaults()
		young, err := start(t.Context(), cfg, logqueue.New(nil))
		if err != nil {
			t.Fatal(err)
		}
		defer young.Close()
		var m model.Map[string]
		attach(t, young, "s", &m)
		time.Sleep(joinTimeout / 2)
		if isSynced(young) {
			t.Fatal("synced before it found another node")
		}

		net.Heal()
		if err := young.Synced(t.Context()); err != nil {
			t.Fatal(err)
		}
		if m.Len() != 100 {
			t.Errorf("synced with %d keys, want 100", m.Len())
		}
	})
}

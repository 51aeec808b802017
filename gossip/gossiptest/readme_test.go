package gossiptest_test

import (
	"errors"
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/gossiptest"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// This test also appears verbatim in gossip/docs/testing.md.
func TestFlagsReachAllNodes(t *testing.T) {
	cluster := gossiptest.Start(t, "a", "b")
	var here, there model.Map[bool]
	if err := errors.Join(cluster.Node("a").Attach("flags", &here), cluster.Node("b").Attach("flags", &there)); err != nil {
		t.Fatal(err)
	}
	cluster.Partition([]string{"a"}, []string{"b"})
	if err := here.Set(t.Context(), "new-search", true); err != nil {
		t.Fatal(err)
	}
	cluster.Heal()
	cluster.Agree() // waits until both nodes have the same writes
	if on, _ := there.Get("new-search"); !on {
		t.Error("the flag has not arrived")
	}
}

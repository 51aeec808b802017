package gossiptest_test

import (
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/gossiptest"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

func testPartition(t *testing.T) {
	cluster := gossiptest.Start(t, "a", "b", "c")
	maps := map[string]*model.Map[string]{}
	for _, name := range []string{"a", "b", "c"} {
		maps[name] = new(model.Map[string])
		if err := cluster.Node(name).Attach("colours", maps[name]); err != nil {
			t.Fatal(err)
		}
	}
	wantValue := func(name, want string) {
		t.Helper()
		if got, _ := maps[name].Get("sky"); got != want {
			t.Errorf("%s has %q, want %q", name, got, want)
		}
	}
	cluster.Partition([]string{"c"})
	if err := maps["a"].Set(t.Context(), "sky", "blue"); err != nil {
		t.Fatal(err)
	}
	cluster.Agree()
	wantValue("b", "blue")
	wantValue("c", "")
	cluster.Heal()
	cluster.Agree()
	wantValue("c", "blue")

	// A restarted node fetches the state from the others.
	if err := cluster.Node("b").Close(); err != nil {
		t.Fatal(err)
	}
	cluster.Agree()
	maps["b"] = new(model.Map[string])
	if err := cluster.Join("b").Attach("colours", maps["b"]); err != nil {
		t.Fatal(err)
	}
	wantValue("b", "blue")
}

func TestPartition(t *testing.T) {
	t.Parallel()
	testPartition(t)
}

func TestPartitionInABubble(t *testing.T) {
	t.Parallel()
	bubble.Test(t, testPartition)
}

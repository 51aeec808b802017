//go:build system

package upgrade

import (
	"fmt"
	"maps"
	"net"
	"os/exec"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/examples/internal/proctest"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/gossiptest"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// A server of either release exchanges keys over a stream with a device of the other.
func TestSyncOfTwoReleases(t *testing.T) {
	t.Parallel()
	t.Run("current server", func(t *testing.T) { syncWithPrevious(t, true) })
	t.Run("previous server", func(t *testing.T) { syncWithPrevious(t, false) })
}

func syncWithPrevious(t *testing.T, currentServes bool) {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	ctx := t.Context()

	node, err := gossip.Start(ctx, gossip.Config{Name: "now", Bind: freeAddr()})
	must(err)
	defer node.Close()
	var keys model.Map[int]
	must(node.Attach("keys", &keys))
	must(keys.Set(ctx, "now", 2))

	l, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	must(err)
	defer l.Close()
	must(l.SetDeadline(time.Now().Add(gossiptest.Timeout)))
	old := proctest.Start(t, "old", exec.Command(previous.stream, fmt.Sprint("-client=", !currentServes), l.Addr().String()))
	conn, err := l.Accept()
	must(err)
	defer conn.Close()
	must(node.Sync(ctx, conn, gossip.SyncConfig{Client: currentServes}))

	const want = "map[now:2 old:1]"
	if got := fmt.Sprint(maps.Collect(keys.All())); got != want {
		t.Errorf("the current node has %s, want %s", got, want)
	}
	if got := old.AwaitLine("keys "); got != want {
		t.Errorf("the node of %s has %s, want %s", previous.name, got, want)
	}
}

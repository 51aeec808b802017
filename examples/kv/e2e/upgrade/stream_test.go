//go:build system

package upgrade

import (
	"fmt"
	"maps"
	"net"
	"os/exec"
	"slices"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/examples/internal/proctest"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/gossiptest"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// A streamEnd is a node of the current release, with which a node of the previous one syncs.
type streamEnd struct {
	t    *testing.T
	node *gossip.Node
	keys model.Map[[]byte]
}

func startStreamEnd(t *testing.T, cfg gossip.Config) *streamEnd {
	t.Helper()
	cfg.Name = "now"
	cfg.Cluster = "kv"
	cfg.Bind = freeAddr()
	node, err := gossip.Start(t.Context(), cfg)
	e := &streamEnd{t: t, node: node}
	e.must(err)
	t.Cleanup(func() { _ = node.Close() })

	e.must(node.Attach("kv", &e.keys))
	e.must(node.Synced(t.Context()))
	return e
}

func (e *streamEnd) must(err error) {
	e.t.Helper()
	if err != nil {
		e.t.Fatal(err)
	}
}

// visit runs the previous release's command stream with the given flags, and syncs with it. Both
// ends must then have the wanted keys, and the previous release must not have counted a fork.
func (e *streamEnd) visit(cfg gossip.SyncConfig, want []string, flags ...string) {
	e.t.Helper()
	l, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	e.must(err)
	defer l.Close()
	e.must(l.SetDeadline(time.Now().Add(gossiptest.Timeout)))

	old := proctest.Start(e.t, "old", exec.Command(previous.stream, append(flags, l.Addr().String())...))
	conn, err := l.Accept()
	e.must(err)
	defer conn.Close()
	e.must(e.node.Sync(e.t.Context(), conn, cfg))

	if got := slices.Sorted(maps.Keys(maps.Collect(e.keys.All()))); !slices.Equal(got, want) {
		e.t.Errorf("the current node has %s, want %s", got, want)
	}
	if got := old.AwaitLine("keys "); got != fmt.Sprint(want) {
		e.t.Errorf("the node of %s has %s, want %s", previous.name, got, want)
	}
	if got := old.AwaitLine("forks "); got != "0" {
		e.t.Errorf("the node of %s has counted %s forks", previous.name, got)
	}
	old.WaitOK()
}

// A server of either release exchanges keys over a stream with a device of the other.
func TestSyncOfTwoReleases(t *testing.T) {
	t.Parallel()
	for name, currentServes := range map[string]bool{"current server": true, "previous server": false} {
		t.Run(name, func(t *testing.T) {
			e := startStreamEnd(t, gossip.Config{})
			e.must(e.keys.Set(t.Context(), "now", []byte("v")))
			e.visit(gossip.SyncConfig{Client: currentServes}, []string{"now", "old"}, "-set=old", fmt.Sprint("-client=", !currentServes))
		})
	}
}

// A device of the previous release keeps polling while its servers are upgraded. They then keep a
// delete for it beyond RemoveAfter, and can still roll back.
func TestPollingDeviceOutlastsUpgrade(t *testing.T) {
	t.Parallel()
	a, b := storedPair(t, "a", "b")
	restart := func(d *daemon, r release, seed *daemon) {
		d.Terminate()
		d.flags = append(d.flags[:2], "-remove-after", "1s")
		d.start(r, []string{seed.gossip})
	}
	server := startStreamEnd(t, gossip.Config{
		Join: []string{a.gossip}, Key: []byte("0123456789abcdef"), RemoveAfter: time.Second, ReportInterval: 200 * time.Millisecond,
	})
	device := []string{"-dir", t.TempDir()}
	poll := func(set string, want ...string) {
		t.Helper()
		server.visit(gossip.SyncConfig{Client: true}, want, append(device, "-set", set)...)
		awaitKeys(t, want, a, b)
	}

	poll("note", "a", "note")
	restart(a, current, b)
	poll("other", "a", "note", "other")
	restart(b, current, a)
	poll("", "a", "note", "other")

	// The device writes a key while it is offline, and a server deletes it later.
	proctest.Start(t, "old", exec.Command(previous.stream, append(device, "-set", "note")...)).WaitOK()
	_, err := a.do("DELETE", "/v1/kv/note", "")
	server.must(err)
	gossiptest.Eventually(t, "the reserve has the delete", func() error {
		if r := server.node.Status().Reserve; r.Tombstones != 1 || !slices.Equal(r.Nodes, []string{"old"}) {
			return fmt.Errorf("the reserve is %+v", r)
		}
		return nil
	})
	poll("", "a", "other")

	restart(a, previous, b)
	poll("last", "a", "last", "other")
}

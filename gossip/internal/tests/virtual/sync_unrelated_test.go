package virtual

import (
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport"
)

// loneWriter starts a node of its own cluster, which writes its name as a key.
func loneWriter(t *testing.T, name, dir string) *fixture.Node {
	t.Helper()
	n := fixture.StartAlone(t, name, fixture.Dir(dir))
	n.Set(t, name, "v")
	return n
}

// syncBothEnds syncs two nodes once, and returns the errors of both ends.
func syncBothEnds(t *testing.T, device, server *fixture.Node, cfg gossip.SyncConfig) (deviceErr, serverErr error) {
	near, far := net.Pipe()
	defer near.Close()
	defer far.Close()
	served := make(chan error)
	go func() { served <- server.Sync(t.Context(), far, cfg) }()
	deviceErr = device.Sync(t.Context(), near, gossip.SyncConfig{})
	return deviceErr, <-served
}

func visitAsClient(t *testing.T, device, server *fixture.Node) {
	t.Helper()
	fixture.Must(t, errors.Join(syncBothEnds(t, device, server, gossip.SyncConfig{Client: true})))
}

func checkKeyCount(t *testing.T, want int, nodes ...*fixture.Node) {
	t.Helper()
	for _, n := range nodes {
		if got := n.Map.Len(); got != want {
			t.Errorf("%s has %d keys, want %d", n.Name, got, want)
		}
	}
}

func refusesMerge(n *fixture.Node) bool {
	return slices.ContainsFunc(n.Status().Problems, func(p transport.Problem) bool { return p.Kind == transport.ProblemUnrelated })
}

func TestMovedDeviceIsRefused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		north := loneWriter(t, "north", t.TempDir())
		south := loneWriter(t, "south", t.TempDir())
		dir := t.TempDir()
		tablet := loneWriter(t, "tablet", dir)
		visitAsClient(t, loneWriter(t, "phone", t.TempDir()), south)
		visitAsClient(t, tablet, north)

		for attempt := range 3 {
			if attempt == 2 {
				fixture.Must(t, tablet.Close())
				tablet = loneWriter(t, "tablet", dir)
			}
			deviceErr, serverErr := syncBothEnds(t, tablet, south, gossip.SyncConfig{Client: true})
			for _, err := range []error{deviceErr, serverErr} {
				if !errors.Is(err, gossip.ErrUnrelated) || !strings.Contains(err.Error(), "Node.Join") {
					t.Errorf("attempt %d: Sync returned %v, want ErrUnrelated with its remedies", attempt, err)
				}
			}
		}
		checkKeyCount(t, 2, tablet, south)
		if !refusesMerge(tablet) || !refusesMerge(south) {
			t.Errorf("the problems are %v and %v, want the refusal in both", tablet.Status().Problems, south.Status().Problems)
		}

		// The server's own check comes first, and the device learns its reason.
		denies := gossip.SyncConfig{Client: true, Header: func(gossip.SyncHeader) error { return errors.New("no account") }}
		if err, _ := syncBothEnds(t, tablet, south, denies); err == nil || !strings.Contains(err.Error(), "no account") {
			t.Errorf("Sync returned %v, want the server's error", err)
		}

		visitAsClient(t, tablet, north)
		fixture.Must(t, errors.Join(syncBothEnds(t, tablet, south, gossip.SyncConfig{})))
		visitAsClient(t, tablet, south)
		checkKeyCount(t, 4, tablet, south)
	})
}

func TestDeviceRefillsServer(t *testing.T) {
	for _, tt := range []struct {
		name, server string
		hasDir       bool
		devices      int // that the new server meets first
	}{
		{"same name", "server", true, 1},
		{"new name", "other", true, 0},
		{"no directory", "other", false, 1},
	} {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				tablet := loneWriter(t, "tablet", t.TempDir())
				old := loneWriter(t, "server", t.TempDir())
				visitAsClient(t, tablet, old)
				fixture.Must(t, old.Close())

				dir := ""
				if tt.hasDir {
					dir = t.TempDir()
				}
				server := loneWriter(t, tt.server, dir)
				for range tt.devices {
					visitAsClient(t, loneWriter(t, "phone", t.TempDir()), server)
				}
				visitAsClient(t, tablet, server)
				if !server.Has("tablet", "v")() {
					t.Error("the server lacks the device's key")
				}
			})
		})
	}
}

// The only common name is in just one of the two claims, so only one end can recognize the other.
func TestCommonNameOutsideSample(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server := loneWriter(t, "server", t.TempDir())
		for i := range 40 {
			time.Sleep(time.Second)
			tab := loneWriter(t, fmt.Sprint("tab", i), "")
			visitAsClient(t, tab, server)
			fixture.Must(t, tab.Close())
		}
		tablet := loneWriter(t, "tablet", t.TempDir())
		visitAsClient(t, tablet, loneWriter(t, "tab39", ""))

		for i := range 40 {
			tab := loneWriter(t, fmt.Sprint("later", i), "")
			visitAsClient(t, tab, server)
			fixture.Must(t, tab.Close())
		}
		visitAsClient(t, tablet, server)
		checkKeyCount(t, 82, tablet, server)
	})
}

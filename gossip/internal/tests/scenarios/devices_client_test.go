//go:build long || race

package scenarios

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/testhook"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/testutil"
)

const removeAfter = 2 * time.Minute

var base = gossip.Config{RemoveAfter: removeAfter}

// run runs f as a parallel subtest in virtual time.
func run(t *testing.T, name string, f func(*testing.T)) {
	t.Run(name, func(t *testing.T) {
		t.Parallel()
		synctest.Test(t, f)
	})
}

// startDevices starts devices that have each written their name.
func startDevices(t *testing.T, count int) (all []*node) {
	for i := range count {
		device := startAll(t, nil, base, fmt.Sprint("device", i))[0]
		fixture.Must(t, device.data.Set(t.Context(), device.name, i))
		all = append(all, device)
	}
	return all
}

// connectAll connects devices, and makes them report. The result cuts all streams.
func connectAll(t *testing.T, server *node, devices []*node, serverCfg, deviceCfg gossip.SyncConfig) (cut func()) {
	var cuts []func()
	for _, device := range devices {
		cuts = append(cuts, connect(t.Context(), server, device, serverCfg, deviceCfg))
	}
	time.Sleep(time.Second)
	addTombstone(t, server)
	time.Sleep(30 * time.Second)

	return func() {
		for _, cut := range cuts {
			cut()
		}
	}
}

func addTombstone(t *testing.T, n *node) {
	fixture.Must(t, n.data.Set(t.Context(), "deleted", 1))
	fixture.Must(t, n.data.Delete(t.Context(), "deleted"))
}

// checkCollects checks whether n collects a new tombstone, or moves it to its reserve.
func checkCollects(t *testing.T, n *node, want bool) {
	t.Helper()
	addTombstone(t, n)
	time.Sleep(2 * removeAfter)
	if got := n.waitingTombstones() == 0; got != want {
		t.Fatalf("%s collects: %t, want %t: %q", n.name, got, want, n.Status().Waiting)
	}
}

// checkGone checks whether n has stopped counting the others toward the majority.
func checkGone(t *testing.T, n *node, others []*node, want bool) {
	t.Helper()
	testhook.ReadEngine(n.Node, func(e *engine.Engine) {
		for _, other := range others {
			if got := e.IsGone(other.name); got != want {
				t.Errorf("%s regards %s as gone: %t, want %t", n.name, other.name, got, want)
			}
		}
	})
}

// checkAdvice checks whether the warnings and the status of n name the option.
func checkAdvice(t *testing.T, n *node, want bool) {
	t.Helper()
	for _, text := range []string{n.warnings.String(), fmt.Sprint(n.Status().Waiting)} {
		if got := strings.Contains(text, "SyncConfig.Client"); got != want {
			t.Errorf("%s names the option: %t, want %t, in %s", n.name, got, want, text)
		}
	}
}

func TestAbsentClientsDoNotCount(t *testing.T) {
	testutil.SkipIfShort(t)
	refuse := func(gossip.SyncHeader) error { return errors.New("refused") }
	for name, tt := range map[string]struct{ server, device gossip.SyncConfig }{
		"live":               {serving, live},
		"not live":           {gossip.SyncConfig{Client: true}, gossip.SyncConfig{}},
		"on both ends":       {serving, serving},
		"read-only device":   {serving, gossip.SyncConfig{Live: true, ReadOnly: true}},
		"write-only device":  {serving, gossip.SyncConfig{Live: true, WriteOnly: true}},
		"read-only server":   {gossip.SyncConfig{Live: true, Client: true, ReadOnly: true}, live},
		"write-only server":  {gossip.SyncConfig{Live: true, Client: true, WriteOnly: true}, live},
		"the device refuses": {serving, gossip.SyncConfig{Live: true, Header: refuse}},
		"the server refuses": {gossip.SyncConfig{Live: true, Client: true, Header: refuse}, live},
	} {
		run(t, name, func(t *testing.T) {
			servers, devices := startServers(t, base), startDevices(t, 4)
			for _, server := range servers[:2] {
				cut := connectAll(t, server, devices, tt.server, tt.device)
				cut()
			}

			checkCollects(t, servers[2], true)
			checkGone(t, servers[2], devices, true)
			checkAdvice(t, servers[0], false)
		})
	}
}

func TestSecondStream(t *testing.T) {
	for name, tt := range map[string]struct {
		server int
		device gossip.SyncConfig
	}{
		"to another server":   {1, live},
		"replaces the first":  {0, live},
		"replaces it one-way": {0, gossip.SyncConfig{Live: true, ReadOnly: true}},
	} {
		run(t, name, func(t *testing.T) {
			servers, devices := startServers(t, base), startDevices(t, 4)
			cutFirst := connectAll(t, servers[0], devices, serving, live)
			cutSecond := connectAll(t, servers[tt.server], devices, serving, tt.device)

			cutFirst()
			checkCollects(t, servers[2], true)
			checkGone(t, servers[2], devices, tt.device.ReadOnly)

			cutSecond()
			checkCollects(t, servers[2], true)
		})
	}
}

func TestMemberIsNoClient(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		servers := startServers(t, base)
		cut := connectAll(t, servers[0], servers[1:], serving, live)
		for _, server := range servers[1:] {
			fixture.Must(t, server.Close())
		}
		cut()

		checkCollects(t, servers[0], false)
		checkAdvice(t, servers[0], false)
	})
}

func TestDeleteBeatsOfflineWrite(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		servers, devices := startServers(t, base), startDevices(t, 1)
		device := devices[0]
		cut := connectAll(t, servers[0], devices, serving, live)
		cut()

		fixture.Must(t, device.data.Set(t.Context(), device.name, 2))
		time.Sleep(time.Second)
		fixture.Must(t, servers[1].data.Delete(t.Context(), device.name))
		time.Sleep(removeAfter - 5*time.Second)

		cut = connectAll(t, servers[2], devices, serving, live)
		cut()
		for _, n := range slices.Concat(servers, devices) {
			if _, ok := n.data.Get(device.name); ok {
				t.Errorf("%s shows the deleted key", n.name)
			}
		}
	})
}

// A device and its servers have each collected deletes before they first meet.
func TestClientThatCollectedAlone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		servers, devices := startServers(t, base), startDevices(t, 1)
		fixture.Must(t, servers[1].data.Set(t.Context(), "server", 1))
		checkCollects(t, servers[1], true)
		checkCollects(t, devices[0], true)

		began := time.Now()
		once := gossip.SyncConfig{InSync: func() { t.Log("in sync after", time.Since(began)) }}
		cut := connectAll(t, servers[0], devices, gossip.SyncConfig{Client: true}, once)
		cut()

		checkCollects(t, servers[0], true)
		for _, n := range slices.Concat(servers, devices) {
			if keys, clean := n.data.Len(), n.Status().Clean; keys != 2 || !clean {
				t.Errorf("%s has %d keys, and is clean: %t, want 2 and true", n.name, keys, clean)
			}
		}
	})
}

func TestWarningNamesOption(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		servers := startServers(t, base)
		cut := connectAll(t, servers[0], startDevices(t, 4), live, live)
		cut()

		checkCollects(t, servers[0], false)
		checkAdvice(t, servers[0], true)
	})
}

func TestServerStopsWithClients(t *testing.T) {
	leave := func(t *testing.T, n *node) { fixture.Must(t, n.Leave(t.Context())) }
	decommission := func(t *testing.T, n *node) { fixture.Must(t, n.Decommission(t.Context())) }
	closeNode := func(t *testing.T, n *node) { fixture.Must(t, n.Close()) }

	for name, stop := range map[string]func(*testing.T, *node){"Leave": leave, "Decommission": decommission} {
		run(t, name+" tells the members", func(t *testing.T) {
			servers, devices := startServers(t, base), startDevices(t, 40)
			for _, device := range devices { // more exclusions than one message carries
				t.Cleanup(connect(t.Context(), servers[0], device, serving, live))
			}
			time.Sleep(2 * time.Second)
			stop(t, servers[0])
			for _, device := range devices {
				closeNode(t, device)
			}

			time.Sleep(10 * time.Second)
			checkGone(t, servers[1], devices, true)
			checkCollects(t, servers[1], true)
		})
	}

	for name, stop := range map[string]func(*testing.T, *node){"Leave": leave, "Close": closeNode} {
		run(t, name+" stores the exclusions", func(t *testing.T) {
			cfg := base
			cfg.Dir = t.TempDir()
			server := startAll(t, nil, cfg, "a")[0]
			cut := connectAll(t, server, startDevices(t, 4), serving, live)
			stop(t, server)
			cut()

			checkCollects(t, startAll(t, nil, cfg, "a")[0], true)
		})
	}
}

// The clients of a server that has crashed still count. Each documented remedy resumes collection.
func TestRemediesAfterServerCrash(t *testing.T) {
	testutil.SkipIfShort(t)
	const excludeAfter = 3 * removeAfter
	for _, remedy := range []string{"reconnect", "Retire", "RetireUnreachable", "ExcludeAfter"} {
		run(t, remedy, func(t *testing.T) {
			cfg := base
			if remedy == "ExcludeAfter" {
				cfg.ExcludeAfter = excludeAfter
			}
			servers, devices := startServers(t, cfg), startDevices(t, 4)
			survivor := servers[1]
			cut := connectAll(t, survivor, devices[:1], serving, live)
			cut()

			cut = connectAll(t, servers[0], devices, serving, live)
			fixture.Must(t, servers[0].Close())
			cut()
			checkCollects(t, survivor, false)
			checkAdvice(t, survivor, true)

			switch remedy {
			case "reconnect":
				for i := range devices {
					cut := connectAll(t, survivor, devices[i:i+1], serving, live)
					cut()
				}
			case "Retire":
				for _, device := range devices {
					fixture.Must(t, survivor.Retire(t.Context(), device.name))
				}
			case "RetireUnreachable":
				_, err := survivor.RetireUnreachable(t.Context())
				fixture.Must(t, err)
			case "ExcludeAfter":
				time.Sleep(excludeAfter)
			}
			checkCollects(t, survivor, true)
		})
	}
}

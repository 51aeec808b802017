//go:build long || race

package virtual

import (
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/memnet"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

const (
	testDetect      = time.Second
	testRemoveAfter = time.Minute
)

// startRole starts a node that publishes its role both as metadata and in a Presence.
func startRole(t *testing.T, net *memnet.Network, name, role string) (*fixture.Node, *model.Presence[string]) {
	t.Helper()
	n := fixture.StartBare(t, net, name, func(c *gossip.Config) {
		c.RemoveAfter, c.Metadata = testRemoveAfter, []byte(role)
	})
	m := new(model.Presence[string])
	fixture.Must(t, n.Attach("roles", m))
	fixture.Must(t, m.Set(t.Context(), role))
	return n, m
}

// roles formats the entries of a Presence.
func roles(m *model.Presence[string]) string {
	var all []string
	for node, role := range m.All() {
		all = append(all, node+"="+role)
	}
	return strings.Join(all, " ")
}

// metadata formats the metadata of the members that n knows.
func metadata(n *fixture.Node) string {
	var all []string
	for _, m := range n.Members() {
		if m.Metadata != nil {
			all = append(all, fmt.Sprintf("%s=%s", m.Name, m.Metadata))
		}
	}
	return strings.Join(all, " ")
}

// retained counts the values and the tombstones that a node retains in a space.
func retained(n *fixture.Node, space string) (values, withdrawals int) {
	for _, s := range n.Status().Spaces {
		if s.Space == space {
			return s.Updates - s.Tombstones, s.Tombstones
		}
	}
	return 0, 0
}

// A value is hidden when its node fails, and shown again when it returns. After RemoveAfter only a
// withdrawal remains, and a node that returns later publishes its value again by itself.
func TestPresence(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		net := memnet.New(memnet.Config{DetectAfter: testDetect})
		a, ofA := startRole(t, net, "a", "web")
		b, ofB := startRole(t, net, "b", "db")
		c, ofC := startRole(t, net, "c", "web")
		show := func(what string, m *model.Presence[string], n *fixture.Node, want string) {
			t.Helper()
			fixture.Eventually(t, 20*time.Second, fmt.Sprintf("%s: %s shows %s", what, n.Name, want), func() bool {
				return roles(m) == want && metadata(n) == want
			})
		}
		const all = "a=web b=db c=web"
		for _, n := range []struct {
			*fixture.Node
			m *model.Presence[string]
		}{{a, ofA}, {b, ofB}, {c, ofC}} {
			show("at first", n.m, n.Node, all)
		}
		net.Partition([]string{"a", "b"}, []string{"c"})
		show("cut off", ofB, b, "a=web b=db")
		show("cut off", ofC, c, "c=web")
		net.Heal()
		show("healed", ofB, b, all)
		show("healed", ofC, c, all)

		net.Partition([]string{"a", "b"}, []string{"c"})
		for _, n := range []*fixture.Node{a, b} { // they agree on the removal within two report intervals
			fixture.Eventually(t, 4*testRemoveAfter, n.Name+" withdraws the removed member", func() bool {
				values, withdrawals := retained(n, "roles")
				return values == 2 && withdrawals == 1
			})
		}
		if values, withdrawals := retained(c, "roles"); values != 3 || withdrawals != 0 {
			t.Errorf("the minority has %d values and %d withdrawals, want 3 and 0", values, withdrawals)
		}
		net.Heal()
		show("healed after removal", ofA, a, all)
		show("healed after removal", ofB, b, all)
		show("healed after removal", ofC, c, all)
		for _, n := range []*fixture.Node{a, b, c} {
			fixture.CheckInvariants(t, n)
		}
	})
}

// A restart withdraws the value of the earlier incarnation. Leave withdraws a value at once.
func TestPresenceAfterRestart(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		net := memnet.New(memnet.Config{DetectAfter: testDetect})
		a, ofA := startRole(t, net, "a", "web")
		b, _ := startRole(t, net, "b", "db")
		fixture.Eventually(t, 20*time.Second, "a shows b", func() bool { return roles(ofA) == "a=web b=db" })
		net.Crash("b")
		<-b.Done()
		fixture.Eventually(t, 20*time.Second, "a hides b", func() bool { return roles(ofA) == "a=web" })
		b = fixture.StartBare(t, net, "b")
		var ofB model.Presence[string]
		fixture.Must(t, b.Attach("roles", &ofB))
		fixture.Eventually(t, 20*time.Second, "the earlier incarnation of b is withdrawn", func() bool {
			values, withdrawals := retained(a, "roles")
			return values == 1 && withdrawals == 1 && roles(&ofB) == "a=web" && metadata(a) == "a=web"
		})
		fixture.Must(t, b.SetMetadata(t.Context(), []byte("cache")))
		fixture.Must(t, ofB.Set(t.Context(), "cache"))
		fixture.Eventually(t, 20*time.Second, "a shows the new role of b", func() bool { return roles(ofA) == "a=web b=cache" && metadata(a) == roles(ofA) })
		fixture.Must(t, b.SetMetadata(t.Context(), nil))
		fixture.Eventually(t, 20*time.Second, "a shows no metadata for b", func() bool { return metadata(a) == "a=web" })
		fixture.Must(t, b.Leave(t.Context()))
		fixture.Eventually(t, 20*time.Second, "b is withdrawn", func() bool {
			values, _ := retained(a, "roles")
			return values == 1 && roles(ofA) == "a=web"
		})
	})
}

// MemberEvents reports changes of metadata, and a watch of a Presence reports nodes that come and
// go.
func TestPresenceEvents(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		net := memnet.New(memnet.Config{DetectAfter: testDetect})
		a, ofA := startRole(t, net, "a", "web")
		var last, lastChange atomic.Value
		go func() {
			for e := range a.MemberEvents(t.Context()) {
				if e.Name == "b" {
					last.Store(fmt.Sprintf("%v %s", e.State, e.Metadata))
				}
			}
		}()
		go func() {
			for c := range ofA.Watch(t.Context(), model.WatchConfig{Prefix: "b"}) {
				lastChange.Store(fmt.Sprintf("%s %t", c.Value, c.Gone))
			}
		}()
		synctest.Wait() // until both loops have started
		b, ofB := startRole(t, net, "b", "db")
		seen := func(what, event, change string) {
			t.Helper()
			fixture.Eventually(t, 20*time.Second, what, func() bool {
				return last.Load() == event && lastChange.Load() == change
			})
		}
		seen("b joins", "alive db", "db false")
		fixture.Must(t, b.SetMetadata(t.Context(), []byte("cache")))
		fixture.Must(t, ofB.Set(t.Context(), "cache"))
		seen("b changes its role", "alive cache", "cache false")
		net.Partition([]string{"a"}, []string{"b"})
		seen("b fails", "failed ", " true")
		net.Heal()
		seen("b returns", "alive cache", "cache false")
		_ = a.Close()
		synctest.Wait()
	})
}

func TestMetadataIsBounded(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		net := memnet.New(memnet.Config{})
		endpoint, err := net.Join("a")
		fixture.Must(t, err)
		defer endpoint.Close(t.Context())
		_, err = gossip.Start(t.Context(), gossip.Config{Name: "a", Transport: endpoint, MaxUpdate: 1 << 10, Metadata: make([]byte, 2<<10)})
		if err == nil || !strings.Contains(err.Error(), "Config.Metadata") {
			t.Errorf("Start = %v, want an error that names Config.Metadata", err)
		}
	})
}

// Programs cannot attach or see the node's internal spaces.
func TestReservedNames(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		a := fixture.StartBare(t, memnet.New(memnet.Config{}), "a", func(c *gossip.Config) { c.Metadata = []byte("x") })
		var m model.Map[string]
		if err := a.Attach("gossip:metadata", &m); err == nil || !strings.Contains(err.Error(), "gossip:") {
			t.Errorf("Attach to a reserved space = %v, want an error that names the prefix", err)
		}
		if s := a.Status().Spaces; len(s) != 0 {
			t.Errorf("Status.Spaces = %v, want no internal spaces", s)
		}
	})
}

// A detached presence is no longer maintained, and the node's own space cannot be detached.
func TestDetachedPresence(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		var log fixture.Log
		a := fixture.StartAlone(t, "a", func(c *gossip.Config) {
			c.RemoveAfter, c.Metadata = time.Minute, []byte("web")
			c.Logger = slog.New(slog.NewTextHandler(&log, &slog.HandlerOptions{Level: slog.LevelDebug}))
		})
		var roles model.Presence[string]
		fixture.Must(t, a.Attach("roles", &roles))
		fixture.Must(t, roles.Set(t.Context(), "web"))
		fixture.Must(t, a.Detach("roles"))
		if err := a.Detach("gossip:metadata"); !errors.Is(err, gossip.ErrNotAttached) {
			t.Errorf("Detach of the node's own space = %v, want ErrNotAttached", err)
		}
		if got, metadata := maps.Collect(roles.All()), a.Members()[0].Metadata; len(got) > 0 || string(metadata) != "web" {
			t.Errorf("the presence has %v and the metadata is %q, want nothing and %q", got, metadata, "web")
		}
		time.Sleep(3 * time.Minute)
		if lines := log.Lines("maintenance failed"); len(lines) > 0 {
			t.Errorf("logged %q, want no failure", lines)
		}
	})
}

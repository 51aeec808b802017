package gossip

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/memnet"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

const (
	testDetect      = time.Second
	testRemoveAfter = time.Minute
)

// startRole starts a node that says what it is, with a presence of its own.
func startRole(t *testing.T, net *memnet.Network, name, role string) (*Node, *model.Presence[string]) {
	t.Helper()
	n := startBare(t, net, name, func(c *Config) {
		c.RemoveAfter, c.Metadata = testRemoveAfter, []byte(role)
	})
	m := new(model.Presence[string])
	attach(t, n, "roles", m)
	if err := m.Set(t.Context(), role); err != nil {
		t.Fatal(err)
	}
	return n, m
}

// roles is what a presence shows.
func roles(m *model.Presence[string]) string {
	var all []string
	for node, role := range m.All() {
		all = append(all, node+"="+role)
	}
	return strings.Join(all, " ")
}

// metadata is what nodes say of themselves, as a node sees it.
func metadata(n *Node) string {
	var all []string
	for _, m := range n.Members() {
		if m.Metadata != nil {
			all = append(all, fmt.Sprintf("%s=%s", m.Name, m.Metadata))
		}
	}
	return strings.Join(all, " ")
}

// A presence that is detached is left alone.
func TestDetachedPresence(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		a, ofA := startRole(t, memnet.New(memnet.Config{}), "a", "web")
		if err := a.Detach("roles"); err != nil {
			t.Fatal(err)
		}
		if err := a.Detach(metadataSpace); !errors.Is(err, ErrNotAttached) {
			t.Errorf("Detach of the node's own space: %v", err)
		}
		if got := roles(ofA); got != "" || metadata(a) != "a=web" {
			t.Errorf("%q, %q, want nothing but the metadata", got, metadata(a))
		}
		if err := a.tendAll(t.Context()); err != nil {
			t.Errorf("it is tended: %v", err)
		}
	})
}

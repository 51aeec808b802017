//go:build system

package browsertest

import (
	"context"
	"net/http/httptest"
	"slices"
	"sync"
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/debug"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/gossiptest"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/swim"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// A faultyNetwork can cut the link between two nodes.
type faultyNetwork struct {
	mu   sync.Mutex
	ends []string // addresses of the cut link; empty if there is none
}

func (c *faultyNetwork) isCut(from, to string, _ transport.Channel) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Contains(c.ends, from) && slices.Contains(c.ends, to)
}

func (c *faultyNetwork) cut(ends ...string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.ends = ends
}

func (c *faultyNetwork) start(t *testing.T, name string, join ...string) (n *gossip.Node, m *model.Map[string], page string) {
	t.Helper()
	tr, err := swim.Start(t.Context(), swim.Config{Name: name, Cluster: "scuttlebutt", Bind: "127.0.0.1:0", Join: join, Cut: c.isCut})
	if err != nil {
		t.Fatal(err)
	}
	if n, err = gossip.Start(t.Context(), gossip.Config{Name: name, Transport: tr}); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = n.Close() })
	m = new(model.Map[string])
	if err := n.Attach("settings", m); err != nil {
		t.Fatal(err)
	}
	server := httptest.NewServer(debug.Handler(n))
	t.Cleanup(server.Close)
	return n, m, server.URL
}

// Updates still arrive when a link is cut, because other nodes forward them. Every node's page
// reports the cut, and Explain goes around it.
func TestCutLink(t *testing.T) {
	var network faultyNetwork
	amy, _, amyPage := network.start(t, "amy")
	addr := amy.Status().Addr
	_, settings, bobPage := network.start(t, "bob", addr)
	cid, cidSettings, _ := network.start(t, "cid", addr)
	gossiptest.Eventually(t, "cid has both links", func() bool { return len(cid.Views(t.Context())[0].Links) == 2 })
	network.cut(addr, cid.Status().Addr)
	if err := settings.Set(t.Context(), "colour", "blue"); err != nil {
		t.Fatal(err)
	}
	gossiptest.Eventually(t, "amy notices the cut", func() bool { return len(amy.Views(t.Context())[0].Unreached) > 0 })
	checkPage(t, amyPage, "amy cannot reach cid. Check the network between them.")
	checkPage(t, bobPage, "amy cannot reach cid. Check the network between them.")
	gossiptest.Eventually(t, "cid has the key", func() bool { _, ok := cidSettings.Get("colour"); return ok })

	ctx, cancel := context.WithTimeout(t.Context(), gossiptest.Timeout)
	defer cancel()
	e, err := amy.Explain(ctx, "settings", "colour", "cid")
	if err != nil || e.Cause != gossip.CauseShown {
		t.Errorf("Explain = %s, %v; want that cid shows the key", e, err)
	}
}

package original_test

import (
	"net"
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/gossiptest"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/original"
)

// Nodes forward signed updates unchanged, so peers can verify each other's signatures across two
// nodes, and ignore updates from an unknown signer.
func TestSignedByPeers(t *testing.T) {
	t.Parallel()
	p := startPeers(t)
	cluster := gossiptest.Start(t, "a", "b")
	var a, b original.Events
	for name, m := range map[string]*original.Events{"a": &a, "b": &b} {
		if err := cluster.Node(name).Attach("events", m); err != nil {
			t.Fatal(err)
		}
	}
	live := original.SyncConfig{Live: true}
	here := serve(t, func(c net.Conn) error { return a.Sync(t.Context(), c, live) })
	there := serve(t, func(c net.Conn) error { return b.Sync(t.Context(), c, live) })
	p.ask("secure", "amy", "events", true)
	p.ask("secure", "bob", "events", true)
	p.ask("secure", "eve", "events", false)
	p.ask("call", "eve", "emit", "hello", "from eve")
	p.ask("connect", "eve", here)
	cluster.Agree()
	p.ask("connect", "bob", there)
	p.ask("connect", "amy", here)
	p.ask("call", "amy", "emit", "hello", "from amy")
	p.ask("until", "bob", "from amy")
	if got := p.ask("state", "bob").([]any); len(got) != 1 {
		t.Errorf("bob takes %v, want only what amy has signed", got)
	}
	cluster.Agree()
	if n := b.Len(); n != 2 {
		t.Errorf("a node has %d events, want both: it checks nothing", n)
	}
}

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
	p.call("secure", "amy", "events", true)
	p.call("secure", "bob", "events", true)
	p.call("secure", "eve", "events", false)
	p.call("call", "eve", "emit", "hello", "from eve")
	p.call("connect", "eve", here)
	cluster.Agree()
	p.call("connect", "bob", there)
	p.call("connect", "amy", here)
	p.call("call", "amy", "emit", "hello", "from amy")
	p.call("until", "bob", "from amy")
	if got := p.call("state", "bob").([]any); len(got) != 1 {
		t.Errorf("bob takes %v, want only what amy has signed", got)
	}
	cluster.Agree()
	if n := b.Len(); n != 2 {
		t.Errorf("a node has %d events, want both: it checks nothing", n)
	}
}

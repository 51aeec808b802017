//go:build long || race

package original_test

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"reflect"
	"strings"
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/gossiptest"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/original"
)

// Writes replicate in both directions between nodes and a JavaScript peer, even with unusual
// characters.
func TestNPMModel(t *testing.T) {
	t.Parallel()
	p := startPeers(t)
	cluster := gossiptest.Start(t, "a", "b")
	var a, b original.Map[any]
	for name, m := range map[string]*original.Map[any]{"a": &a, "b": &b} {
		if err := cluster.Node(name).Attach("board", m); err != nil {
			t.Fatal(err)
		}
	}
	ctx := t.Context()
	if err := a.Set(ctx, "from <Go> & é€😀", 1.5); err != nil {
		t.Fatal(err)
	}
	p.call("create", "A", "model")
	p.call("call", "A", "set", "from \u2028\"JS\"\\", map[string]any{"é€😀": nil})
	p.call("connect", "A", serve(t, func(c net.Conn) error { return a.Sync(ctx, c, original.SyncConfig{Live: true}) }))

	// The peer is in sync once it has sent its updates, which may not have been applied yet.
	gossiptest.Eventually(t, "a has the peer's write", func() bool { return a.Len() == 2 })
	cluster.Agree()
	want := map[string]any{"from <Go> & é€😀": 1.5, "from \u2028\"JS\"\\": map[string]any{"é€😀": nil}}
	if got := p.call("state", "A"); !reflect.DeepEqual(got, want) {
		t.Errorf("the peer has %v, want %v", got, want)
	}
	if got := mapKind.state(&b); !reflect.DeepEqual(got, want) {
		t.Errorf("the other node has %v, want %v", got, want)
	}
}

// Each SyncConfig works with the matching stream options of the npm module.
func TestNPMStreamOptions(t *testing.T) {
	t.Parallel()
	p := startPeers(t)
	both, toNode, toPeer := [2]bool{true, true}, [2]bool{true, false}, [2]bool{false, true}
	for i, tt := range []struct {
		theirs string
		ours   original.SyncConfig
		flows  [2]bool // whether updates reach the node, and the peer
	}{
		{`{}`, original.SyncConfig{Live: true}, both},
		{`{}`, original.SyncConfig{}, both},
		{`{"tail":false}`, original.SyncConfig{Live: true}, both},
		{`{"tail":false}`, original.SyncConfig{}, both},
		{`{}`, original.SyncConfig{ReadOnly: true}, toNode},
		{`{}`, original.SyncConfig{ReadOnly: true, Live: true}, toNode},
		{`{}`, original.SyncConfig{WriteOnly: true, Live: true}, toPeer},
		{`{"writable":false}`, original.SyncConfig{Live: true}, toNode},
		{`{"writable":false,"clock":true}`, original.SyncConfig{}, toNode},
		{`{"readable":false}`, original.SyncConfig{WriteOnly: true, Live: true}, toPeer},
		{`{}`, original.SyncConfig{Live: true, Header: acceptAll}, both},
		{`{}`, original.SyncConfig{ReadOnly: true, Header: acceptAll}, toNode},
		{`{}`, original.SyncConfig{WriteOnly: true, Live: true, Header: acceptAll}, toPeer},
		{`{"writable":false}`, original.SyncConfig{Live: true, Header: acceptAll}, toNode},
		{`{"readable":false,"sendClock":true}`, original.SyncConfig{WriteOnly: true, Live: true, Header: acceptAll}, toPeer},
	} {
		m := attach(t, new(original.Map[any]))
		if err := m.Set(t.Context(), "node", 1.0); err != nil {
			t.Fatal(err)
		}
		ended := make(chan error, 1)
		port := serve(t, func(c net.Conn) error {
			ended <- m.Sync(t.Context(), c, tt.ours)
			return nil
		})
		id := fmt.Sprint("options-", i)
		p.call("create", id, "model")
		p.call("call", id, "set", "peer", 2)
		p.call("connect", id, port, json.RawMessage(tt.theirs))
		if tt.flows[1] {
			p.call("until", id, "node")
		}
		p.call("disconnect", id)
		err := <-ended
		_, toNode := m.Get("peer")
		_, toPeer := p.call("state", id).(map[string]any)["node"]
		if got := [2]bool{toNode, toPeer}; err != nil || got != tt.flows {
			t.Errorf("%s and %+v: %v, to the node and to the peer: %v, want %v", tt.theirs, tt.ours, err, got, tt.flows)
		}
	}
}

// TestNPMScenarios repeats the scenarios of the npm modules' own tests, with a node in place of one
// replica. Other tests cover random updates with reconnects (TestRandomHistories*), options
// (TestNPMStreamOptions), and signatures (TestSignedByPeers).
func TestNPMScenarios(t *testing.T) {
	t.Parallel()
	p := startPeers(t)
	live := original.SyncConfig{Live: true}

	t.Run("three in a ring", func(t *testing.T) {
		m := attach(t, new(original.Map[any]))
		port := serve(t, func(c net.Conn) error { return m.Sync(t.Context(), c, live) })
		p.call("create", "ring-1", "model")
		p.call("create", "ring-2", "model")
		p.call("join", "ring-1", "ring-2")
		p.call("connect", "ring-1", port)
		p.call("connect", "ring-2", port)
		p.call("call", "ring-1", "set", "key", 1)
		p.call("until", "ring-2", "key")
		if err := m.Set(t.Context(), "key", 2.0); err != nil {
			t.Fatal(err)
		}
		p.call("until", "ring-1", "2")
		p.call("until", "ring-2", "2")
	})

	t.Run("headers with metadata", func(t *testing.T) {
		m := attach(t, new(original.Map[any]))
		headers := make(chan original.SyncHeader, 1)
		port := serve(t, func(c net.Conn) error {
			return m.Sync(t.Context(), c, original.SyncConfig{Metadata: "B", Header: func(h original.SyncHeader) error {
				headers <- h
				return nil
			}})
		})
		p.call("create", "meta", "model")
		p.call("connect", "meta", port, map[string]any{"meta": "A"})
		if h := <-headers; h.ID != "meta" || string(h.Metadata) != `"A"` {
			t.Errorf("the node got the header %+v, want ID meta and metadata A", h)
		}
		if h := p.call("header", "meta").(map[string]any); h["meta"] != "B" {
			t.Errorf("the peer got the header %v, want metadata B", h)
		}
	})

	t.Run("dumps in both directions", func(t *testing.T) {
		m := attach(t, new(original.Events))
		p.call("create", "dump-1", "events")
		for _, word := range []string{"one", "two", "three"} {
			p.call("call", "dump-1", "emit", "message", word)
		}
		dump := p.call("dump", "dump-1").(string)
		if err := m.Sync(t.Context(), stream{strings.NewReader(dump), io.Discard}, original.SyncConfig{ReadOnly: true}); err != nil {
			t.Fatal(err)
		}
		var file bytes.Buffer
		if err := m.Sync(t.Context(), stream{strings.NewReader(""), &file}, original.SyncConfig{WriteOnly: true}); err != nil {
			t.Fatal(err)
		}
		p.call("create", "dump-2", "events")
		p.call("load", "dump-2", file.String())
		if a, b := p.call("state", "dump-1"), p.call("state", "dump-2"); !reflect.DeepEqual(a, b) || len(b.([]any)) != 3 {
			t.Errorf("after a round trip: got %v, want the 3 events %v", b, a)
		}
	})

	t.Run("rows with two clients and a late joiner", func(t *testing.T) {
		m := attach(t, new(original.Doc))
		port := serve(t, func(c net.Conn) error { return m.Sync(t.Context(), c, live) })
		for _, id := range []string{"client-1", "client-2", "late"} {
			p.call("create", id, "doc")
		}
		p.call("connect", "client-1", port)
		p.call("connect", "client-2", port)
		p.call("call", "client-1", "add", map[string]any{"id": "abc", "hello": 3})
		p.call("call", "client-1", "add", map[string]any{"id": "short", "prop": "key"})
		p.call("until", "client-2", "short")
		p.call("call", "client-2", "set", "abc", map[string]any{"goodbye": 5})
		p.call("call", "client-2", "rm", "short")
		p.call("call", "client-2", "set", "abc", map[string]any{"hello": 7})
		p.call("until", "client-1", "7")
		p.call("connect", "late", port)
		want := map[string]any{"abc": map[string]any{"id": "abc", "hello": 7.0, "goodbye": 5.0}}
		for _, id := range []string{"client-1", "client-2", "late"} {
			if got := p.call("state", id); !reflect.DeepEqual(got, want) {
				t.Errorf("%s has %v, want %v", id, got, want)
			}
		}
	})

	t.Run("cloned replica", func(t *testing.T) {
		m := attach(t, new(original.Map[any]))
		port := serve(t, func(c net.Conn) error { return m.Sync(t.Context(), c, live) })
		p.call("create", "cloned", "model")
		p.call("clone", "cloned", "clone")
		p.call("connect", "cloned", port)
		p.call("call", "clone", "set", "from", "clone")
		for c := range m.Watch(t.Context()) {
			if c.Key == "from" {
				break
			}
		}
		if err := m.Set(t.Context(), "from", "node"); err != nil {
			t.Fatal(err)
		}
		p.call("until", "clone", "node")
	})
}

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
		t.Errorf("bob accepted %v, want only the event that amy signed", got)
	}
	cluster.Agree()
	if n := b.Len(); n != 2 {
		t.Errorf("a node has %d events, want 2, because nodes do not verify signatures", n)
	}
}

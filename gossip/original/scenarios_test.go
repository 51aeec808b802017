package original_test

import (
	"bytes"
	"io"
	"net"
	"reflect"
	"strings"
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/original"
)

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
		heard := make(chan original.SyncHeader, 1)
		port := serve(t, func(c net.Conn) error {
			return m.Sync(t.Context(), c, original.SyncConfig{Metadata: "B", Header: func(h original.SyncHeader) error {
				heard <- h
				return nil
			}})
		})
		p.call("create", "meta", "model")
		p.call("connect", "meta", port, map[string]any{"meta": "A"})
		if h := <-heard; h.ID != "meta" || string(h.Metadata) != `"A"` {
			t.Errorf("the peer says %+v", h)
		}
		if h := p.call("header", "meta").(map[string]any); h["meta"] != "B" {
			t.Errorf("the peer hears %v", h)
		}
	})

	t.Run("a dump of each is the other's state", func(t *testing.T) {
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
			t.Errorf("%v became %v", a, b)
		}
	})

	t.Run("a server with two clients, rows that change and go, and a late one", func(t *testing.T) {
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
				t.Errorf("%s has %v", id, got)
			}
		}
	})

	t.Run("a clone shares what its replica gets", func(t *testing.T) {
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

//go:build long || race

package virtual

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/gossiptest"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// A streamEnd is a node at one end of a stream, and its map.
type streamEnd struct {
	*gossip.Node
	data     model.Map[int]
	readOnly bool // as a client
}

func startStreamEnd(t *testing.T, name, dir string, members ...string) *streamEnd {
	t.Helper()
	config := func(string) gossip.Config { return gossip.Config{Dir: dir} }
	cluster := gossiptest.StartWith(t, config, append([]string{name}, members...)...)
	for _, member := range members {
		fixture.Must(t, cluster.Node(member).Attach("data", new(model.Map[int])))
	}

	n := &streamEnd{Node: cluster.Node(name)}
	fixture.Must(t, n.Attach("data", &n.data))
	return n
}

func (n *streamEnd) wantKey(t *testing.T, key string, want bool) {
	t.Helper()
	if _, got := n.data.Get(key); got != want {
		t.Errorf("%s has key %q = %t, want %t", n.Status().Self.Node, key, got, want)
	}
}

// laggingConn delays each write.
type laggingConn struct {
	net.Conn
	lag time.Duration
}

func (c laggingConn) Write(b []byte) (int, error) {
	time.Sleep(c.lag)
	return c.Conn.Write(b)
}

// serve syncs with a client. Both ends call inSync.
func (n *streamEnd) serve(t *testing.T, client *streamEnd, inSync func()) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
	defer cancel()

	here, there := net.Pipe()
	cfg := gossip.SyncConfig{InSync: inSync}
	clientCfg := gossip.SyncConfig{InSync: inSync, ReadOnly: client.readOnly}
	served := make(chan error, 1)
	go func() { served <- n.Sync(ctx, laggingConn{here, 17 * time.Millisecond}, cfg) }()
	err := client.Sync(ctx, laggingConn{there, 23 * time.Millisecond}, clientCfg)
	fixture.Must(t, errors.Join(err, <-served))
}

// serveAndRetire is like serve, and then retires the client.
func (n *streamEnd) serveAndRetire(t *testing.T, client *streamEnd, inSync func()) {
	t.Helper()
	n.serve(t, client, inSync)
	fixture.Must(t, n.Retire(t.Context(), client.Status().Self.Node))
}

// buryRetirements adds so many retirements that only pages carry the earlier ones.
func (n *streamEnd) buryRetirements(t *testing.T) {
	t.Helper()
	for i := range 70 {
		job := startStreamEnd(t, fmt.Sprint("job", i), "")
		n.serveAndRetire(t, job, nil)
		fixture.Must(t, job.Close())
	}
}

// startRetiredWriter returns a server, and a retired client that has since written the key "offline".
func startRetiredWriter(t *testing.T, dir string, pruned bool) (server, writer *streamEnd) {
	t.Helper()
	server = startStreamEnd(t, "server", "", "b", "c") // only a majority prunes
	writer = startStreamEnd(t, "writer", dir)
	fixture.Must(t, writer.data.Set(t.Context(), "old", 1))
	server.serveAndRetire(t, writer, nil)

	if pruned {
		fixture.Must(t, server.data.Delete(t.Context(), "old"))
		time.Sleep(5 * time.Minute)
		if v := server.Status().Vector.Version(writer.Status().Self); v != 0 {
			t.Fatalf("the server has the writer at version %d, want it pruned", v)
		}
	}
	fixture.Must(t, writer.data.Set(t.Context(), "offline", 1))
	return server, writer
}

// The offline write of a retired client reaches the server, and then another client that knows only of
// the retirement, before either end reports that it is in sync.
func TestSyncAfterRetiredClientReturns(t *testing.T) {
	for _, pruned := range []bool{false, true} {
		t.Run(fmt.Sprint("pruned=", pruned), func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				dir := t.TempDir()
				server, writer := startRetiredWriter(t, dir, pruned)
				reader := startStreamEnd(t, "reader", "")
				server.serve(t, reader, nil)

				fixture.Must(t, writer.Close())
				writer = startStreamEnd(t, "writer", dir)
				server.serve(t, writer, func() { server.wantKey(t, "offline", true) })

				server.buryRetirements(t)
				server.serve(t, reader, func() { reader.wantKey(t, "offline", true) })
			})
		})
	}
}

func TestSyncLoadsDumpOfRetiredClient(t *testing.T) {
	for _, pruned := range []bool{false, true} {
		t.Run(fmt.Sprint("pruned=", pruned), func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				server, writer := startRetiredWriter(t, "", pruned)
				var dump bytes.Buffer
				fixture.Must(t, writer.Sync(t.Context(), &dump, gossip.SyncConfig{WriteOnly: true}))
				fixture.Must(t, server.Sync(t.Context(), &dump, gossip.SyncConfig{ReadOnly: true}))
				server.wantKey(t, "offline", true)
				server.wantKey(t, "old", !pruned)

				server.serve(t, writer, nil)
				writer.wantKey(t, "offline", true)
				writer.wantKey(t, "old", !pruned)
			})
		})
	}
}

// A retired client starts a new incarnation in the middle of its first exchange. The server's writes
// must not keep that exchange open.
func TestSyncOfRetiredClientEndsOnBusyServer(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		server, writer := startRetiredWriter(t, "", false)
		writer.readOnly = true
		fixture.Must(t, server.data.Set(t.Context(), "news", 1))
		time.Sleep(time.Minute)

		ctx, cancel := context.WithCancel(t.Context())
		var load sync.WaitGroup
		defer load.Wait()
		defer cancel()
		load.Go(func() {
			for ctx.Err() == nil && server.data.Set(ctx, "busy", 1) == nil {
				time.Sleep(50 * time.Millisecond)
			}
		})

		server.serve(t, writer, func() { writer.wantKey(t, "news", true) })
	})
}

package main

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/coder/websocket"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// A testServer is a server whose network can fail.
type testServer struct {
	node     *gossip.Node
	readings *model.Map[int]
	url      string

	down    atomic.Bool   // requests get status 503
	refused chan struct{} // receives when a request gets that status
	ended   chan struct{} // receives when a stream has ended
	conns   chan net.Conn // receives the connection of each WebSocket
}

func startServer(t *testing.T) *testServer {
	t.Helper()
	s := &testServer{
		refused: make(chan struct{}, 100),
		ended:   make(chan struct{}, 100),
		conns:   make(chan net.Conn, 100),
	}
	s.node, s.readings = startNode(t, t.TempDir(), "server")

	web := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if s.down.Load() {
			w.WriteHeader(http.StatusServiceUnavailable)
			s.refused <- struct{}{}
			return
		}
		syncHandler(s.node).ServeHTTP(w, r)
		s.ended <- struct{}{}
	}))
	web.Config.ConnState = func(conn net.Conn, state http.ConnState) {
		if state == http.StateHijacked {
			s.conns <- conn
		}
	}
	web.Start()
	t.Cleanup(web.Close)
	s.url = "ws://" + web.Listener.Addr().String()
	return s
}

func startNode(t *testing.T, dir, name string) (*gossip.Node, *model.Map[int]) {
	t.Helper()
	node, readings, err := start(t.Context(), dir, name)
	must(t, err)
	t.Cleanup(func() { node.Close() })
	return node, readings
}

func testContext(t *testing.T) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	t.Cleanup(cancel)
	return ctx
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func checkReadings(t *testing.T, readings *model.Map[int], want map[string]int) {
	t.Helper()
	if got := maps.Collect(readings.All()); !maps.Equal(got, want) {
		t.Errorf("got readings %v, want %v", got, want)
	}
}

func TestRun(t *testing.T) {
	t.Parallel()
	var out strings.Builder
	must(t, run(t.Context(), t.TempDir(), &out))

	const want = `the device wrote while offline
the device synced and stopped
the server has sensor-1/08:00 = 18
the server has sensor-1/09:00 = 21
`
	if out.String() != want {
		t.Errorf("got:\n%swant:\n%s", &out, want)
	}
}

func TestDeviceReconnects(t *testing.T) {
	t.Parallel()
	ctx := testContext(t)
	server := startServer(t)
	device, readings := startNode(t, t.TempDir(), "device")
	want := map[string]int{}
	write := func(to *model.Map[int], key string) {
		want[key] = len(want)
		must(t, to.Set(ctx, key, want[key]))
	}

	server.down.Store(true)
	must(t, runDevice(ctx, device, server.url, func() error {
		<-server.refused
		write(readings, "while offline")
		server.down.Store(false)
		must(t, server.node.Await(ctx, device.Token()))

		(<-server.conns).Close()
		write(server.readings, "from the server")
		must(t, device.Await(ctx, server.node.Token()))

		// Only the final sync can deliver these. They exceed a WebSocket's default message size.
		server.down.Store(true)
		(<-server.conns).Close()
		for i := range 100 {
			write(readings, fmt.Sprintf("%d%500s", i, ""))
		}
		<-server.refused
		server.down.Store(false)
		return nil
	}))

	checkReadings(t, server.readings, want)
	checkReadings(t, readings, want)
}

func TestDeviceStopsWhileOffline(t *testing.T) {
	t.Parallel()
	ctx := testContext(t)
	server := startServer(t)
	dir := t.TempDir()
	device, readings := startNode(t, dir, "device")

	server.down.Store(true)
	offline, giveUp := context.WithCancel(ctx)
	defer giveUp()
	err := runDevice(offline, device, server.url, func() error {
		defer giveUp()
		return readings.Set(ctx, "key", 1)
	})
	if !errors.Is(err, context.Canceled) {
		t.Fatalf("got %v without a server, want context.Canceled", err)
	}
	must(t, device.Leave(ctx))

	server.down.Store(false)
	device, _ = startNode(t, dir, "device")
	must(t, runDevice(ctx, device, server.url, func() error { return nil }))
	checkReadings(t, server.readings, map[string]int{"key": 1})
}

// A poweredConn sends nothing once its device has lost power, not even the end of the stream.
type poweredConn struct {
	net.Conn
	off atomic.Bool
}

func (c *poweredConn) Write(p []byte) (int, error) {
	if c.off.Load() {
		return len(p), nil
	}
	return c.Conn.Write(p)
}

func (*poweredConn) Close() error { return nil }

func TestRebootedDeviceRetries(t *testing.T) {
	t.Parallel()
	ctx := testContext(t)
	server := startServer(t)
	device, _ := startNode(t, t.TempDir(), "device")

	ws, _, err := websocket.Dial(ctx, server.url, nil) //nolint:bodyclose // Dial closes the body
	must(t, err)
	defer ws.CloseNow()
	conn := &poweredConn{Conn: websocket.NetConn(ctx, ws, websocket.MessageBinary)}
	powered, cutPower := context.WithCancel(ctx)
	defer cutPower()
	device.Sync(powered, conn, gossip.SyncConfig{Live: true, InSync: func() {
		conn.off.Store(true)
		cutPower()
	}})
	must(t, device.Close())

	device, readings := startNode(t, t.TempDir(), "device")
	must(t, readings.Set(ctx, "key", 1))
	if err := syncOnce(ctx, device, server.url, false); !errors.Is(err, gossip.ErrNameTaken) {
		t.Fatalf("got %v while the old stream is open, want ErrNameTaken", err)
	}
	<-server.ended

	// After one more refusal, end the old stream, as the server's IdleTimeout would.
	result := make(chan error, 1)
	go func() { result <- syncWithRetry(ctx, device, server.url, false) }()
	<-server.ended
	(<-server.conns).Close()
	must(t, <-result)
	checkReadings(t, server.readings, map[string]int{"key": 1})
}

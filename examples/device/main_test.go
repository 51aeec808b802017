package main

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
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

func startTestServer(t *testing.T) *testServer {
	t.Helper()
	return startNamedServer(t, "server")
}

func startNamedServer(t *testing.T, name string) *testServer {
	t.Helper()
	s := &testServer{
		refused: make(chan struct{}, 100),
		ended:   make(chan struct{}, 100),
		conns:   make(chan net.Conn, 100),
	}
	s.node, s.readings = startNode(t, startServer, t.TempDir(), name)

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

type startFunc func(ctx context.Context, name, dir string) (*gossip.Node, error)

func startNode(t *testing.T, start startFunc, dir, name string) (*gossip.Node, *model.Map[int]) {
	t.Helper()
	node, err := start(t.Context(), name, dir)
	must(t, err)
	t.Cleanup(func() { node.Close() })

	readings, err := attachReadings(node)
	must(t, err)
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
	if status := run(t.Context(), nil, &out, &out); status != 0 {
		t.Errorf("got exit status %d, want 0", status)
	}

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
	server := startTestServer(t)
	device, readings := startNode(t, startDevice, t.TempDir(), "device")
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
	server := startTestServer(t)
	dir := t.TempDir()
	device, readings := startNode(t, startDevice, dir, "device")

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
	device, _ = startNode(t, startDevice, dir, "device")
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
	server := startTestServer(t)
	device, _ := startNode(t, startDevice, t.TempDir(), "device")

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

	device, readings := startNode(t, startDevice, t.TempDir(), "device")
	must(t, readings.Set(ctx, "key", 1))
	if err := syncOnce(ctx, device, server.url, gossip.SyncConfig{}); !errors.Is(err, gossip.ErrNameTaken) {
		t.Fatalf("got %v while the old stream is open, want ErrNameTaken", err)
	}
	<-server.ended

	// After one more refusal, end the old stream, as the server's IdleTimeout would.
	result := make(chan error, 1)
	go func() { result <- syncWithRetry(ctx, device, server.url, gossip.SyncConfig{}, logOffline) }()
	<-server.ended
	(<-server.conns).Close()
	must(t, <-result)
	checkReadings(t, server.readings, map[string]int{"key": 1})
}

func TestBadFlags(t *testing.T) {
	for args, want := range map[string]string{
		"extra":                           "unexpected argument",
		"-http :0":                        "not a loopback",
		"-http 0.0.0.0:0":                 "not a loopback",
		"-http 127.0.0.1:0 -page missing": "not built",
	} {
		var stderr strings.Builder
		status := run(testContext(t), strings.Fields(args), io.Discard, &stderr)
		if status != 2 || !strings.Contains(stderr.String(), want) {
			t.Errorf("%s: got status %d and %q, want 2 and %q", args, status, &stderr, want)
		}
	}
}

func TestDeviceLeavesSilentServer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		device, _ := startNode(t, startDevice, "", "device")
		near, far := net.Pipe()
		go io.Copy(io.Discard, far)

		err := syncUnlessSilent(testContext(t), device, near, gossip.SyncConfig{})
		if !errors.Is(err, gossip.ErrSilent) {
			t.Errorf("got %v, want ErrSilent", err)
		}
	})
}

// A device that has another server's data gives up, instead of retrying.
func TestUnrelatedServer(t *testing.T) {
	ctx := testContext(t)
	visit := func(name string, s *testServer) *gossip.Node {
		node, readings := startNode(t, startDevice, t.TempDir(), name)
		must(t, runDevice(ctx, node, s.url, func() error { return readings.Set(ctx, name, 1) }))
		return node
	}
	tablet := visit("tablet", startNamedServer(t, "north"))
	south := startNamedServer(t, "south")
	visit("phone", south)

	retry := func(err error) { t.Fatalf("the device retries after %v", err) }
	if err := syncWithRetry(ctx, tablet, south.url, gossip.SyncConfig{}, retry); !errors.Is(err, gossip.ErrUnrelated) {
		t.Errorf("got %v, want ErrUnrelated", err)
	}
}

// A slowConn reads 10 KB per second.
type slowConn struct{ net.Conn }

func (c slowConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p[:min(len(p), 1000)])
	time.Sleep(time.Duration(n) * time.Second / 10_000)
	return n, err
}

// A slow download outlasts answerTimeout, but does not delay the server's shutdown.
func TestSlowDownload(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		device, _ := startNode(t, startDevice, "", "device")
		server, readings := startNode(t, startDevice, "", "server") // virtual time allows no sockets
		for i := range 2000 {
			must(t, readings.Set(t.Context(), strings.Repeat(rand.Text(), 30), i))
		}

		near, far := net.Pipe()
		result := make(chan error, 1)
		go server.Sync(t.Context(), far, gossip.SyncConfig{Live: true, Client: true})
		go func() { result <- syncUnlessSilent(t.Context(), device, slowConn{near}, gossip.SyncConfig{}) }()
		select {
		case err := <-result:
			t.Fatalf("the download ended early, with error %v", err)
		case <-time.After(2 * answerTimeout):
		}

		began := time.Now()
		must(t, stopServer(server))
		if took := time.Since(began); took > leaveTimeout+2*time.Second {
			t.Errorf("the server stopped after %v, want about %v", took, leaveTimeout)
		}
		if err := <-result; err == nil {
			t.Error("an incomplete download returned nil")
		}
	})
}

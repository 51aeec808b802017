package network

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"strings"
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/testutil"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// syncEnv names the variable that makes the test binary a node of that name, which writes a key of its
// name and syncs over its input and output.
const syncEnv = "GOSSIP_TEST_SYNC"

func runSync(name string) error {
	n, err := gossip.Start(context.Background(), gossip.Config{Name: name, Bind: testutil.Loopback() + ":0"})
	if err != nil {
		return err
	}
	defer n.Close()
	var m model.Map[string]
	if err := errors.Join(n.Attach("s", &m), m.Set(context.Background(), name, "v")); err != nil {
		return err
	}
	return n.Sync(context.Background(), struct {
		io.Reader
		io.Writer
	}{os.Stdin, os.Stdout}, gossip.SyncConfig{})
}

// Two processes sync over pipes of the system.
func TestSyncProcesses(t *testing.T) {
	t.Parallel()
	n := fixture.Listen(t, "a")
	for i := range 2 { // the second has what the first wrote
		name := fmt.Sprint("other", i)
		cmd := childCommand(t, syncEnv, name)
		in, err := cmd.StdinPipe()
		fixture.Must(t, err)
		out, err := cmd.StdoutPipe()
		fixture.Must(t, err)
		fixture.Must(t, cmd.Start())
		if err := errors.Join(n.Sync(t.Context(), struct {
			io.Reader
			io.Writer
		}{out, in}, gossip.SyncConfig{}), cmd.Wait()); err != nil {
			t.Fatal(err)
		}
		if !n.Has(name, "v")() || n.Map.Len() != i+1 {
			t.Errorf("%s: %d keys", name, n.Map.Len())
		}
	}
}

// Both ends are told who the other one is, and may refuse it, over a connection of the system, too. The
// one that goes on live ends when the other one has enough.
func TestSyncOneWayOverTCP(t *testing.T) {
	t.Parallel()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	fixture.Must(t, err)
	defer listener.Close()
	a, b := fixture.StartAlone(t, "a"), fixture.StartAlone(t, "b")
	for i := range 1000 {
		a.Set(t, fmt.Sprint(i), strings.Repeat("v", 1000))
	}
	b.Set(t, "own", "v")
	refused := errors.New("a stranger")
	serve := func() error {
		conn, err := listener.Accept()
		if err != nil {
			return err
		}
		cfg := gossip.SyncConfig{WriteOnly: true, Live: true, Metadata: []byte("a's")}
		cfg.Header = func(h gossip.SyncHeader) error {
			if h.Node != "b" || string(h.Metadata) != "password" {
				return refused
			}
			return nil
		}
		return errors.Join(a.Sync(t.Context(), conn, cfg), conn.Close())
	}
	served := make(chan error, 1)
	for _, password := range []string{"password", "guess"} {
		go func() { served <- serve() }()
		conn, err := net.Dial("tcp", listener.Addr().String())
		fixture.Must(t, err)
		var met gossip.SyncHeader
		err = b.Sync(t.Context(), conn, gossip.SyncConfig{ReadOnly: true, Metadata: []byte(password), Header: func(h gossip.SyncHeader) error {
			met = h
			return nil
		}})
		_ = conn.Close() // it has told what matters
		if met.Node != "a" || string(met.Metadata) != "a's" {
			t.Errorf("b met %+v", met)
		}
		if other := <-served; password == "password" && (err != nil || other != nil || b.Map.Len() != 1001 || a.Map.Len() != 1000) {
			t.Errorf("got %v and %v; a has %d keys, b %d", err, other, a.Map.Len(), b.Map.Len())
		} else if password != "password" && (!errors.Is(other, refused) || err == nil || !strings.Contains(err.Error(), "a stranger")) {
			t.Errorf("a stranger got %v, a got %v", err, other)
		}
	}
}

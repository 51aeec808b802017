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

// syncEnv selects a child process whose argument is a node name. The node writes its name as a key,
// and syncs over its standard input and output.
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

// Two processes sync over operating system pipes.
func TestSyncProcesses(t *testing.T) {
	t.Parallel()
	n := fixture.Listen(t, "a")
	for i := range 2 { // the second process also gets the key of the first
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
			t.Errorf("after syncing with %s: %d keys, want %d including its key", name, n.Map.Len(), i+1)
		}
	}
}

// Over TCP, each end gets the other's header and may reject it. The live end returns when the other
// end has finished.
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
		_ = conn.Close()
		if met.Node != "a" || string(met.Metadata) != "a's" {
			t.Errorf("b got the header %+v, want the name and metadata of a", met)
		}
		if other := <-served; password == "password" && (err != nil || other != nil || b.Map.Len() != 1001 || a.Map.Len() != 1000) {
			t.Errorf("Sync = %v and %v with %d keys on a and %d on b, want no errors, 1000, and 1001", err, other, a.Map.Len(), b.Map.Len())
		} else if password != "password" && (!errors.Is(other, refused) || err == nil || !strings.Contains(err.Error(), "a stranger")) {
			t.Errorf("with a wrong password, Sync = %v on b and %v on a; want the callback's error at both ends", err, other)
		}
	}
}

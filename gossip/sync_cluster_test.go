package gossip

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/testutil"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/memnet"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// A node that meets a cluster by stream only, and is away for long in between, keeps what it wrote,
// and loses what was deleted. Neither it nor its stream keeps the cluster from collecting.
func TestSyncAfterLong(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		net := memnet.New(memnet.Config{})
		a, b, c := startOn(t, net, "a", quick), startOn(t, net, "b", quick), startOn(t, net, "c", quick)
		away := startOn(t, memnet.New(memnet.Config{}), "away", quick)
		set(t, &away.m, "its", "v")
		set(t, &a.m, "deleted", "v")
		eventually(t, time.Second, "all have it", agree(a, b, c))
		errs, _ := meet(t, t.Context(), b, away, SyncConfig{})
		both(t, errs)
		eventually(t, 10*time.Second, "all have both", func() bool { return has(&c.m, "its", "v")() && has(&away.m, "deleted", "v")() })

		remove(t, &c.m, "deleted", "its")
		set(t, &away.m, "its too", "v")
		eventually(t, time.Minute, "the cluster has collected that", func() bool { return dead(a, b, c) == 0 })
		time.Sleep(100 * quickAway) // virtual time: nobody remembers it

		ctx, cancel := context.WithCancel(t.Context())
		errs, _ = meet(t, ctx, a, away, SyncConfig{Live: true})
		eventually(t, 10*time.Second, "all agree", agree(a, b, c, away))
		for _, p := range []*peer{a, b, c, away} {
			if !has(&p.m, "deleted", "")() || !has(&p.m, "its", "")() || !has(&p.m, "its too", "v")() {
				t.Errorf("%s shows %v", p.cfg.Name, p.m.All())
			}
		}
		remove(t, &away.m, "its too")
		eventually(t, time.Minute, "all have collected, while the stream is open", func() bool { return dead(a, b, c, away) == 0 && c.m.Len() == 0 })
		cancel()
		<-errs
		<-errs
	})
}

// Two members that more nodes visit than they are collect all the same, if each visitor is declared lost
// when it has gone. It comes back with what it wrote, and without what was deleted.
func TestSyncVisitors(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		net := memnet.New(memnet.Config{})
		a, b := startOn(t, net, "a", quick), startOn(t, net, "b", quick)
		visitors := loners(t, "v0", "v1", "v2", "v3")
		visit := func(v *peer) {
			errs, _ := meet(t, t.Context(), a, v, SyncConfig{})
			both(t, errs)
			if err := a.Retire(t.Context(), v.cfg.Name); err != nil {
				t.Error(err)
			}
		}
		set(t, &a.m, "old", "v")
		for _, v := range visitors {
			set(t, &v.m, v.cfg.Name, "v")
			visit(v)
		}
		eventually(t, time.Minute, "b has all", agree(a, b))
		remove(t, &b.m, "old", "v0")
		eventually(t, time.Minute, "it is collected", func() bool { return dead(a, b) == 0 })
		time.Sleep(10 * quickAway) // virtual time
		for _, v := range visitors {
			set(t, &v.m, "new "+v.cfg.Name, "v")
			visit(v)
			if !has(&v.m, "old", "")() || !has(&v.m, "v0", "")() || !has(&v.m, "v1", "v")() {
				t.Errorf("%s has what was deleted, or lacks something", v.cfg.Name)
			}
		}
		eventually(t, time.Minute, "b has all", agree(a, b))
		if b.m.Len() != 3+len(visitors) {
			t.Errorf("b has %d keys", b.m.Len())
		}
	})
}

// Between members of one cluster a stream is a spare one: it carries what their network does not.
func TestSyncBetweenMembers(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		net := memnet.New(memnet.Config{})
		a, b := startOn(t, net, "a", quick), startOn(t, net, "b", quick)
		set(t, &a.m, "k", "v")
		ctx, cancel := context.WithCancel(t.Context())
		errs, _ := meet(t, ctx, a, b, SyncConfig{Live: true})
		eventually(t, time.Second, "b has it", has(&b.m, "k", "v"))
		net.Partition([]string{"a"}, []string{"b"})
		set(t, &a.m, "k", "w")
		eventually(t, time.Minute, "b has it by stream", has(&b.m, "k", "w"))
		time.Sleep(time.Minute) // virtual time: each direction opens with an exchange of its own
		set(t, &b.m, "k", "x")
		eventually(t, 50*time.Millisecond, "a has it at once", has(&a.m, "k", "x"))
		net.Partition()
		time.Sleep(time.Minute) // virtual time
		set(t, &b.m, "k", "y")
		eventually(t, 50*time.Millisecond, "a has it at once, by the network", has(&a.m, "k", "y"))
		cancel()
		stopped(t, errs)
	})
}

// Clusters that have two nodes of one name cannot meet. Nor can an end that refuses the other's header.
func TestSyncRefused(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		here, there := memnet.New(memnet.Config{}), memnet.New(memnet.Config{})
		a, same := startOn(t, here, "a"), startOn(t, here, "same")
		time.Sleep(time.Second) // virtual time: lives are told apart by when they began
		b, other := startOn(t, there, "b"), startOn(t, there, "same")
		set(t, &same.m, "k", "v")
		set(t, &other.m, "k", "w")
		eventually(t, time.Minute, "they have met their own", func() bool { return has(&a.m, "k", "v")() && has(&b.m, "k", "w")() })
		errs, _ := meet(t, t.Context(), a, b, SyncConfig{})
		for range 2 {
			if err := <-errs; !errors.Is(err, ErrNameTaken) {
				t.Errorf("got %v, want ErrNameTaken", err)
			}
		}
		c := startOn(t, memnet.New(memnet.Config{}), "c")
		stranger := errors.New("a stranger")
		errs, _ = meet(t, t.Context(), a, c, SyncConfig{Metadata: []byte("password"), Header: func(h SyncHeader) error {
			if string(h.Metadata) != "password" || h.Node == "c" {
				return stranger
			}
			return nil
		}})
		first, second := <-errs, <-errs
		if !errors.Is(errors.Join(first, second), stranger) || first == nil || second == nil {
			t.Errorf("got %v and %v", first, second)
		}
		if c.m.Len() > 0 {
			t.Error("c has got something")
		}
	})
}

func TestSyncConfig(t *testing.T) {
	header := func(SyncHeader) error { return nil }
	for field, cfg := range map[string]SyncConfig{
		"ReadOnly": {ReadOnly: true, WriteOnly: true}, "InSync": {WriteOnly: true, InSync: func() {}},
		"Header": {WriteOnly: true, Header: header}, "Metadata": {Metadata: make([]byte, maxSyncMetadata+1)},
	} {
		want := "gossip: SyncConfig." + field + ": "
		if err := cfg.Validate(); err == nil || err.Error()[:len(want)] != want {
			t.Errorf("%+v: got %v, want %s…", cfg, err, want)
		}
	}
}

// syncEnv names the variable that makes the test binary a node of that name, which writes a key of its
// name and syncs over its input and output.
const syncEnv = "GOSSIP_TEST_SYNC"

func syncOverPipes(name string) error {
	n, err := Start(context.Background(), Config{Name: name, Bind: testutil.Loopback() + ":0"})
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
	}{os.Stdin, os.Stdout}, SyncConfig{})
}

// Two processes sync over pipes of the system.
func TestSyncProcesses(t *testing.T) {
	t.Parallel()
	n, err := Start(t.Context(), Config{Name: "a", Bind: testutil.Loopback() + ":0"})
	if err != nil {
		t.Fatal(err)
	}
	defer n.Close()
	var m model.Map[string]
	attach(t, n, "s", &m)
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	for i := range 2 { // the second has what the first wrote
		name := fmt.Sprint("other", i)
		cmd := exec.CommandContext(t.Context(), self)
		cmd.Env, cmd.Stderr = append(os.Environ(), syncEnv+"="+name), os.Stderr
		in, err := cmd.StdinPipe()
		if err != nil {
			t.Fatal(err)
		}
		out, err := cmd.StdoutPipe()
		if err != nil {
			t.Fatal(err)
		}
		if err := cmd.Start(); err != nil {
			t.Fatal(err)
		}
		if err := errors.Join(n.Sync(t.Context(), struct {
			io.Reader
			io.Writer
		}{out, in}, SyncConfig{}), cmd.Wait()); err != nil {
			t.Fatal(err)
		}
		if !has(&m, name, "v")() || m.Len() != i+1 {
			t.Errorf("%s: %d keys", name, m.Len())
		}
	}
}

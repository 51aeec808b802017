package gossip

import (
	"bytes"
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/memnet"
)

// unconfirmed writes a key, and returns the members that Confirm still lacks after a minute.
func unconfirmed(t *testing.T, p *peer, copies Copies) []string {
	t.Helper()
	set(t, &p.m, "k", "v")
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	err := Confirm(ctx, p.Node, copies)
	if e, ok := errors.AsType[*ConfirmError](err); ok {
		return e.Lacking
	}
	if err != nil {
		t.Fatal(err)
	}
	return nil
}

// A node that restarts alone counts the members that it had, even though they never wrote.
func TestConfirmCountsRememberedMembers(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		durable := func(c *Config) { c.Dir = dir }
		net := memnet.New(memnet.Config{})
		a, gone := startOn(t, net, "a", durable), startOn(t, net, "gone")
		startOn(t, net, "b")
		startOn(t, net, "c")
		eventually(t, time.Second, "a has its peers", func() bool { return a.Status().Peers == 3 })
		if err := gone.Leave(t.Context()); err != nil {
			t.Fatal(err)
		}
		if lacking := unconfirmed(t, a, All); lacking != nil {
			t.Fatalf("%v have not confirmed", lacking)
		}
		var backup bytes.Buffer
		if err := a.Backup(t.Context(), &backup); err != nil {
			t.Fatal(err)
		}
		want := func(when string, p *peer, copies Copies, names ...string) {
			t.Helper()
			if lacking := unconfirmed(t, p, copies); !slices.Equal(lacking, names) {
				t.Errorf("%s: Confirm(%d) lacks %v, want %v", when, copies, lacking, names)
			}
		}
		restart := func() {
			t.Helper()
			if err := a.Close(); err != nil {
				t.Fatal(err)
			}
			net = memnet.New(memnet.Config{})
			a = startOn(t, net, "a", durable)
		}
		for range 2 {
			restart()
			begin := time.Now()
			if err := a.Synced(t.Context()); err != nil || time.Since(begin) != a.cfg.JoinTimeout {
				t.Errorf("Synced returned %v after %v, want it to wait for the members", err, time.Since(begin))
			}
			want("alone", a, Majority, "b", "c")
			want("alone", a, All, "b", "c")
			want("alone", a, 1)
		}
		b := startOn(t, net, "b")
		want("with b", a, Majority)
		want("with b", a, All, "c")
		if err := a.Retire(t.Context(), "c"); err != nil {
			t.Fatal(err)
		}
		want("after Retire", a, All)

		restart()
		_ = b.Close()
		want("alone again", a, All, "b")
		time.Sleep(a.cfg.RemoveAfter) // virtual time
		restart()
		want("after RemoveAfter", a, All)

		dir = t.TempDir()
		if err := Restore(t.Context(), Config{Name: "a", Dir: dir}, &backup); err != nil {
			t.Fatal(err)
		}
		restart()
		want("restored from a backup", a, All)
	})
}

// A node that still waits for its seeds does not know its cluster, so it is no majority.
func TestConfirmWaitsForSeeds(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		p, begin := &peer{Node: startSeeded(t, memnet.New(memnet.Config{}), "n", new(atomic.Bool))}, time.Now()
		attach(t, p.Node, "s", &p.m)
		set(t, &p.m, "k", "v")
		if err := Confirm(t.Context(), p.Node, Majority); err != nil || time.Since(begin) != p.cfg.JoinTimeout {
			t.Errorf("Confirm returned %v after %v, want nil after %v", err, time.Since(begin), p.cfg.JoinTimeout)
		}
	})
}

package gossip

import (
	"path/filepath"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/memnet"
)

// With Config.Refill a node whose store is damaged starts without it, and has soon what the others
// have. The damaged files are kept.
func TestRefill(t *testing.T) {
	for _, name := range []string{"snap-*", "log-*"} {
		t.Run(name[:len(name)-2], func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				net := memnet.New(memnet.Config{})
				dir := t.TempDir()
				refill := func(c *Config) { c.Dir, c.Refill = dir, true }
				a, b := startOn(t, net, "a", refill), startOn(t, net, "b")
				set(t, &a.m, "k", "v")
				set(t, &a.m, "deleted", "v")
				eventually(t, time.Minute, "b has both", func() bool { return b.m.Len() == 2 })
				if err := a.Close(); err != nil {
					t.Fatal(err)
				}
				if err := b.m.Delete(t.Context(), "deleted"); err != nil {
					t.Fatal(err)
				}
				files := func(pattern ...string) []string {
					all, err := filepath.Glob(filepath.Join(append([]string{dir}, pattern...)...))
					if err != nil {
						t.Fatal(err)
					}
					return all
				}
				damage(t, files(name)[0], 100)
				before := len(files("*-0*"))

				a = startOn(t, net, "a", refill)
				if err := a.Synced(t.Context()); err != nil {
					t.Fatal(err)
				}
				if got, _ := a.m.Get("k"); got != "v" || a.m.Len() != 1 {
					t.Errorf("refilled: %d keys, %q", a.m.Len(), got)
				}
				if kept := len(files("damaged-*", "*-0*")); kept != before {
					t.Errorf("%d of %d files were kept", kept, before)
				}
				set(t, &a.m, "new", "v")
				if err := b.Close(); err != nil {
					t.Fatal(err)
				}
				a = restart(t, net, a, refill)
				if a.m.Len() != 2 || len(files("damaged-*")) != 1 {
					t.Errorf("started again: %d keys, %v", a.m.Len(), files("damaged-*"))
				}
			})
		})
	}
}

// A node whose files were damaged is not synced before it has found another one, however long that takes.
func TestRefillWaitsForOthers(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		net, dir := memnet.New(memnet.Config{}), t.TempDir()
		refill := func(c *Config) { c.Dir, c.Refill = dir, true }
		a, b := startOn(t, net, "a", refill), startOn(t, net, "b")
		set(t, &a.m, "k", "v")
		eventually(t, time.Minute, "b has it", has(&b.m, "k", "v"))
		if err := a.Close(); err != nil {
			t.Fatal(err)
		}
		net.Partition([]string{"a"}, []string{"b"})
		logs, err := filepath.Glob(filepath.Join(dir, "log-*"))
		if err != nil {
			t.Fatal(err)
		}
		damage(t, logs[0], 100)
		a = startOn(t, net, "a", refill)
		time.Sleep(time.Minute) // virtual time
		if a.Status().Synced {
			t.Errorf("alone and synced, with %d keys", a.m.Len())
		}
		if err := a.Close(); err != nil {
			t.Fatal(err)
		}
		a = startOn(t, net, "a", func(c *Config) { c.Dir = dir })
		time.Sleep(time.Minute)
		if a.Status().Synced {
			t.Errorf("started again, alone and synced, with %d keys", a.m.Len())
		}
		net.Heal()
		if err := a.Synced(t.Context()); err != nil || a.m.Len() != 1 {
			t.Errorf("%v, with %d keys, want 1", err, a.m.Len())
		}
		if err := a.Close(); err != nil {
			t.Fatal(err)
		}
		net.Partition([]string{"a"}, []string{"b"})
		a = startOn(t, net, "a", func(c *Config) { c.Dir = dir })
		if err := a.Synced(t.Context()); err != nil || a.m.Len() != 1 {
			t.Errorf("alone, and whole: %v, with %d keys, want 1", err, a.m.Len())
		}
	})
}

package gossip

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/store/disk"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/memnet"
)

// Starts that fail after the store is open leave no time for a snapshot in the background. The
// directory stays small all the same.
func TestFailedStartsKeepDirSmall(t *testing.T) {
	dir := t.TempDir()
	net := memnet.New(memnet.Config{})
	a := startOn(t, net, "a", storedIn(dir))
	for i := range 10 {
		set(t, &a.m, fmt.Sprint(i), "v")
	}
	if err := a.Close(); err != nil {
		t.Fatal(err)
	}
	taken, err := Start(t.Context(), Config{Name: "other", Bind: "127.0.0.1:0"})
	if err != nil {
		t.Fatal(err)
	}
	defer taken.Close()
	for i := range 20 {
		if n, err := Start(t.Context(), Config{Name: "a", Dir: dir, Bind: taken.Status().Addr}); err == nil {
			n.Close()
			t.Fatal("the node started on a port that is taken")
		}
		entries, err := os.ReadDir(dir)
		size := int64(0)
		for _, e := range entries {
			if info, err := e.Info(); err == nil {
				size += info.Size()
			}
		}
		if err != nil || size > 17<<20 || len(entries) > 9 {
			t.Fatalf("start %d: %v take %d bytes, error %v; want at most 9 files and 17 MiB", i, entries, size, err)
		}
	}
	if a = startOn(t, memnet.New(memnet.Config{}), "a", storedIn(dir)); a.m.Len() != 10 {
		t.Errorf("there are %d keys, want 10", a.m.Len())
	}
}

// A missing newest log is damage. The refill that follows ends in the node's own directory, even if
// Config.Dir is relative and the working directory has changed.
func TestMissingLogIsRefilled(t *testing.T) {
	base := t.TempDir()
	t.Chdir(base)
	bubble.Test(t, func(t *testing.T) {
		net := memnet.New(memnet.Config{})
		a, b := startOn(t, net, "a", storedIn("data")), startOn(t, net, "b")
		a = restart(t, net, a, storedIn("data"))
		set(t, &a.m, "k", "v")
		if err := a.Leave(t.Context()); err != nil {
			t.Fatal(err)
		}
		logs, err := filepath.Glob(filepath.Join("data", "log-*"))
		if err != nil || len(logs) < 2 {
			t.Fatalf("the logs are %q, error %v", logs, err)
		}
		if err := os.Remove(logs[len(logs)-1]); err != nil {
			t.Fatal(err)
		}
		if _, err := Start(t.Context(), Config{Name: "a", Dir: "data", Transport: make(nowhere)}); !errors.Is(err, ErrDamaged) {
			t.Fatalf("got %v, want ErrDamaged", err)
		}
		net.Partition([]string{"a"}, []string{"b"})
		a = startOn(t, net, "a", storedIn("data"), func(c *Config) { c.Refill = true })
		if err := os.Chdir("data"); err != nil {
			t.Fatal(err)
		}
		net.Heal()
		if err := a.Synced(t.Context()); err != nil || a.m.Len() != 1 || b.m.Len() != 1 {
			t.Errorf("%v, with %d and %d keys, want 1", err, a.m.Len(), b.m.Len())
		}
		synctest.Wait()
		if disk.IsBare(filepath.Join(base, "data")) {
			t.Error("the directory still waits for a refill")
		}
	})
}

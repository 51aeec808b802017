//go:build system

package upgrade

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/memnet"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// Both releases open and continue the directory of a node whose repair is unfinished.
func TestStoredRepair(t *testing.T) {
	t.Parallel()
	for name, inDebt := range map[string]bool{"in a resync": false, "in debt": true} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			var keys []string
			synctest.Test(t, func(t *testing.T) { keys = interruptHeal(t, dir, inDebt) })

			d := newDaemon(t, "a")
			d.flags = []string{"-data", dir, "-join-timeout", "1ms"}
			for _, r := range []release{previous, current} {
				d.start(r, nil)
				if _, err := d.do("PUT", "/v1/kv/"+r.name, "v"); err != nil {
					t.Fatal(err)
				}
				keys = append(keys, r.name)
				awaitKeys(t, keys, d)

				// The debt dates from virtual time, so it is old enough to be written off.
				if !inDebt && d.checkSettled() == nil {
					t.Errorf("%s is settled, although it has missed a delete", r.name)
				}
				d.Kill()
			}
		})
	}
}

// interruptHeal leaves in dir the state of a node that has fetched past a collected delete, just
// before the majority vanished. With inDebt, the node runs on until it has recorded a debt.
// It returns the keys that the node shows.
func interruptHeal(t *testing.T, dir string, inDebt bool) []string {
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()

	must := func(errs ...error) {
		t.Helper()
		if err := errors.Join(errs...); err != nil {
			t.Fatal(err)
		}
	}
	await := func(what string, step time.Duration, ok func() bool) {
		t.Helper()
		for end := time.Now().Add(time.Minute); !ok(); time.Sleep(step) {
			if time.Now().After(end) {
				t.Fatalf("timed out waiting until %s", what)
			}
		}
	}
	network := memnet.New(memnet.Config{Faults: memnet.Faults{MinDelay: 20 * time.Millisecond}})
	start := func(name, dir string) (*gossip.Node, *model.Map[[]byte]) {
		endpoint, err := network.Join(name)
		must(err)
		node, err := gossip.Start(ctx, gossip.Config{
			Name: name, Cluster: "kv", Dir: dir, Transport: endpoint, Logger: slog.New(slog.DiscardHandler),
			RemoveAfter: 10 * time.Second,
		})
		must(err)
		t.Cleanup(func() {
			network.Crash(name)
			_ = node.Close()
		})

		keys := new(model.Map[[]byte])
		must(node.Attach("kv", keys), node.Synced(ctx))
		return node, keys
	}

	a, keys := start("a", dir)
	start("b", "")
	writer, written := start("c", "")
	start("d", "")
	start("e", "")
	must(keys.Set(ctx, "deleted", []byte("v")), a.Confirm(ctx, gossip.All))

	network.Partition([]string{"a", "b"})
	must(written.Delete(ctx, "deleted"), written.Set(ctx, "new", []byte("v")))
	time.Sleep(5 * time.Second) // virtual time, until the others have failed
	must(writer.Retire(ctx, "a"), writer.Retire(ctx, "b"))
	time.Sleep(time.Minute) // virtual time, for the collection

	network.Heal()
	await("a has the new key", time.Millisecond, func() bool {
		_, ok := keys.Get("new")
		return ok
	})
	for _, name := range []string{"c", "d", "e"} {
		network.Crash(name)
	}
	if inDebt {
		await("a has a debt", time.Second, func() bool { return len(a.Status().Debt) > 0 })
	}
	if s := a.Status(); s.Clean || (len(s.Debt) > 0) != inDebt {
		t.Fatalf("a is clean: %t, with the debt %q; want false, and a debt: %t", s.Clean, s.Debt, inDebt)
	}
	must(a.Flush(ctx))
	return slices.Collect(maps.Keys(maps.Collect(keys.All())))
}

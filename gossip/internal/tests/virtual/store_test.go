package virtual

import (
	"bytes"
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/store/disk"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/memnet"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// restart closes a node and starts it again.
func restart(t *testing.T, net *memnet.Network, p *fixture.Node, opts ...fixture.Option) *fixture.Node {
	t.Helper()
	fixture.Must(t, p.Close())
	return fixture.Start(t, net, p.Name, opts...)
}

// A node with a store that has ended says so to who writes, and not that its disk fails.
func TestWriteAfterClose(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		a := fixture.StartAlone(t, "a", fixture.Dir(t.TempDir()))
		fixture.Must(t, a.Close())
		if err := a.Map.Set(t.Context(), "k", "v"); !errors.Is(err, gossip.ErrClosed) || errors.Is(err, gossip.ErrStore) {
			t.Errorf("a write after Close returns %v, want ErrClosed", err)
		}
	})
}

// A node that is alone has all that it had when it starts again, and what was deleted stays
// deleted. It is a new replica.
func TestStoreOutlivesNode(t *testing.T) {
	for name, mode := range map[string]gossip.Sync{"always": gossip.SyncAlways, "interval": gossip.SyncInterval, "never": gossip.SyncNever} {
		t.Run(name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				net := memnet.New(memnet.Config{})
				dir := filepath.Join(t.TempDir(), "new", "folder")
				stored := func(c *gossip.Config) { c.Dir, c.Sync, c.Metadata = dir, mode, []byte("v") }
				a := fixture.Start(t, net, "a", stored)
				for i := range 5 {
					for k := range 10 {
						a.Set(t, fmt.Sprint(k), fmt.Sprint(i))
					}
					a.Delete(t, fmt.Sprint(i))
					before := a.Status()
					a = restart(t, net, a, stored)
					after := a.Status()
					if _, deleted := a.Map.Get(fmt.Sprint(i)); a.Map.Len() != 9 || deleted {
						t.Fatalf("restart %d: %d keys, the deleted one %t", i, a.Map.Len(), deleted)
					}
					if got, _ := a.Map.Get("9"); got != fmt.Sprint(i) {
						t.Errorf("restart %d: got %q", i, got)
					}
					if after.Self.Epoch <= before.Self.Epoch || !after.Clean || after.Store.Dir != dir || after.Store.Failure != "" {
						t.Errorf("restart %d: was %v, is %v, clean %t, %+v", i, before.Self, after.Self, after.Clean, after.Store)
					}
					fixture.CheckInvariants(t, a)
				}
			})
		})
	}
}

// A whole cluster that was stopped comes back with everything, and with nothing that was deleted.
// Its state becomes exact, though nobody is there who could say so at first.
func TestClusterRestarts(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		net := memnet.New(memnet.Config{})
		names := []string{"a", "b", "c"}
		dir := t.TempDir()
		start := func() (all []*fixture.Node) {
			for _, name := range names {
				all = append(all, fixture.Start(t, net, name, fixture.Dir(filepath.Join(dir, name)), func(c *gossip.Config) { c.ReportInterval = time.Second }))
			}
			return all
		}
		all := start()
		for i, p := range all {
			p.Set(t, p.Name, "kept")
			all[(i+1)%3].Set(t, "old "+p.Name, "deleted")
		}
		for _, p := range all {
			fixture.Eventually(t, 10*time.Second, "all is there", fixture.HaveLen(6, p))
		}
		for _, p := range all {
			p.Delete(t, "old "+p.Name)
		}
		for round := range 3 {
			for _, p := range all {
				fixture.Must(t, p.Close())
			}
			all = start()
			for _, p := range all {
				fixture.Eventually(t, time.Minute, "all is back and exact", func() bool { return p.Map.Len() == 3 && p.Status().Clean })
				p.Set(t, p.Name, fmt.Sprint(round))
			}
		}
		for _, p := range all {
			fixture.Eventually(t, time.Minute, "the last writes", func() bool { v, _ := p.Map.Get("c"); return v == "2" && p.Map.Len() == 3 })
		}
	})
}

// Who leaves with a store and finds nobody to hand over to has not lost anything.
func TestLeaveWithStore(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		net := memnet.New(memnet.Config{})
		dir := t.TempDir()
		a := fixture.Start(t, net, "a", fixture.Dir(dir))
		b := fixture.Start(t, net, "b")
		a.Set(t, "k", "v")
		net.Crash("b")
		_ = b.Close()
		fixture.Eventually(t, time.Minute, "b has failed", func() bool { return a.Status().Peers == 0 })
		if err := a.Leave(t.Context()); err != nil {
			t.Errorf("Leave: %v", err)
		}
		a = fixture.Start(t, net, "a", fixture.Dir(dir))
		if got, _ := a.Map.Get("k"); got != "v" {
			t.Errorf("got %q", got)
		}
	})
}

// A folder that cannot be this node's is refused with the reason, and is left as it is.
func TestStoreRefused(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	start := func(change fixture.Option) error {
		cfg := gossip.Config{Name: "a", Dir: dir}
		change(&cfg)
		return tryStart(t, cfg)
	}
	same := func(*gossip.Config) {}
	a := fixture.StartAlone(t, "a", fixture.Dir(dir))
	a.Set(t, "k", "v")
	if err := start(same); !errors.Is(err, gossip.ErrLocked) || !strings.Contains(err.Error(), fmt.Sprint("process ", os.Getpid())) {
		t.Errorf("in use: got %v, want ErrLocked and the process", err)
	}
	fixture.Must(t, a.Close())
	for what, change := range map[string]fixture.Option{
		`"b"`:     func(c *gossip.Config) { c.Name = "b" },
		`"other"`: func(c *gossip.Config) { c.Cluster = "other" },
	} {
		if err := start(change); !errors.Is(err, gossip.ErrOwner) || !strings.Contains(err.Error(), what) || !strings.Contains(err.Error(), `"a"`) {
			t.Errorf("as %s: got %v, want ErrOwner and both names", what, err)
		}
	}
	if err := start(same); err != nil {
		t.Errorf("as itself: %v", err)
	}
	logs, err := filepath.Glob(filepath.Join(dir, "log-*"))
	if err != nil || len(logs) == 0 {
		t.Fatal("no logs", err)
	}
	flipBit(t, logs[0], 160)
	err = start(same)
	for _, want := range []string{filepath.Join(dir) + ":", filepath.Base(logs[0]) + " at byte 128", "Config.Refill"} {
		if !errors.Is(err, gossip.ErrDamaged) || !strings.Contains(err.Error(), want) {
			t.Errorf("damaged: got %v, want ErrDamaged and %q", err, want)
		}
	}
}

// flipBit changes a byte of a file.
func flipBit(t *testing.T, name string, at int) {
	t.Helper()
	b, err := os.ReadFile(name)
	fixture.Must(t, err)
	b[at] ^= 1
	fixture.Must(t, os.WriteFile(name, b, 0o600))
}

// collectQuickly makes nodes collect what was deleted within seconds.
func collectQuickly(c *gossip.Config) { c.ReportInterval, c.RemoveAfter = time.Second, 5*time.Second }

// collected is whether nothing that was deleted is kept for others any more.
func collected(p *fixture.Node) bool {
	for _, s := range p.Status().Spaces {
		if s.Space == "s" && s.Tombstones > 0 {
			return false
		}
	}
	return true
}

// A node comes back when nobody counts on it any more, as after months. What was deleted meanwhile, and is forgotten by all, goes here,
// too, and comes back nowhere. What only this node had written stays.
func TestReturnAfterLongAbsence(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		net := memnet.New(memnet.Config{})
		dir := t.TempDir()
		a := fixture.Start(t, net, "a", fixture.Dir(dir), collectQuickly)
		b, c := fixture.Start(t, net, "b", collectQuickly), fixture.Start(t, net, "c", collectQuickly)
		a.Set(t, "deleted", "v")
		fixture.Eventually(t, time.Minute, "b has it", b.Has("deleted", "v"))
		net.Partition([]string{"a"}, []string{"b", "c"})
		a.Set(t, "only here", "v")
		fixture.Must(t, a.Close())
		b.Delete(t, "deleted")
		fixture.Eventually(t, time.Minute, "the delete is forgotten", func() bool { return collected(b) && collected(c) })
		net.Heal()
		time.Sleep(time.Hour)

		a = fixture.Start(t, net, "a", fixture.Dir(dir), collectQuickly)
		fixture.Must(t, a.Synced(t.Context()))
		for _, p := range []*fixture.Node{a, b, c} {
			fixture.Eventually(t, time.Minute, p.Name+" is right", func() bool {
				return p.Has("deleted", "")() && p.Has("only here", "v")() && p.Status().Clean
			})
		}
	})
}

// Two copies of one folder are started in one cluster under one name, one after the other, as when
// a machine was cloned. They are two replicas, so both keep what they write, and all agree.
func TestTwoCopies(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		first, second := filepath.Join(dir, "first"), filepath.Join(dir, "second")
		net := memnet.New(memnet.Config{})
		a := fixture.Start(t, net, "a", fixture.Dir(first))
		a.Set(t, "k", "v")
		fixture.Must(t, a.Close())
		fixture.Must(t, os.CopyFS(second, os.DirFS(first)))
		b := fixture.Start(t, net, "b")
		for i, dataDir := range []string{first, second} {
			a = fixture.Start(t, net, "a", fixture.Dir(dataDir))
			fixture.Eventually(t, time.Minute, "b has all", b.Has("k", "v"))
			a.Set(t, fmt.Sprint("copy ", i), "v")
			fixture.Eventually(t, time.Minute, "b has what the copy wrote", b.Has(fmt.Sprint("copy ", i), "v"))
			fixture.Must(t, a.Close())
		}
		a = fixture.Start(t, net, "a", fixture.Dir(first))
		fixture.Eventually(t, time.Minute, "all is everywhere", func() bool { return a.Map.Len() == 3 && b.Map.Len() == 3 && a.Status().Clean })
		if forks := a.Status().Stats.Forks + b.Status().Stats.Forks; forks > 0 {
			t.Errorf("%d updates had two contents", forks)
		}
	})
}

// A cluster comes back without one of its nodes: the others go on, and it has all when it is back.
func TestClusterRestartsWithoutOneNode(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		net := memnet.New(memnet.Config{})
		dir := t.TempDir()
		start := func(name string) *fixture.Node {
			return fixture.Start(t, net, name, fixture.Dir(filepath.Join(dir, name)), collectQuickly)
		}
		all := []*fixture.Node{start("a"), start("b"), start("c")}
		all[0].Set(t, "deleted", "v")
		for _, p := range all {
			fixture.Eventually(t, time.Minute, "it is everywhere", p.Has("deleted", "v"))
		}
		for _, p := range all {
			fixture.Must(t, p.Close())
		}
		a, b := start("a"), start("b")
		a.Delete(t, "deleted")
		b.Set(t, "new", "v")
		time.Sleep(time.Hour)
		for _, p := range []*fixture.Node{a, b, start("c")} {
			fixture.Eventually(t, time.Minute, p.Name+" is right", func() bool {
				return p.Has("deleted", "")() && p.Has("new", "v")() && p.Status().Clean
			})
		}
	})
}

// A clock that stepped back does not make a node the replica that it was, nor its writes older than
// those that it has.
func TestRestartWithEarlierClock(t *testing.T) {
	dir := t.TempDir()
	var before gossip.Status
	bubble.Test(t, func(t *testing.T) { // the time of a bubble begins anew
		time.Sleep(24 * time.Hour)
		a := fixture.StartAlone(t, "a", fixture.Dir(dir))
		a.Set(t, "k", "old")
		before = a.Status()
	})
	bubble.Test(t, func(t *testing.T) {
		a := fixture.StartAlone(t, "a", fixture.Dir(dir))
		if after := a.Status(); after.Self.Epoch <= before.Self.Epoch {
			t.Errorf("was %v, is %v", before.Self, after.Self)
		}
		a.Set(t, "k", "new")
		if got, _ := a.Map.Get("k"); got != "new" {
			t.Errorf("after a write: got %q", got)
		}
	})
}

var writeStore = flag.String("write-store", "", "write a store into this new folder of testdata")

// testStores are directories in testdata: one for each disk format, written when the format was
// introduced, and one for each release that has a disk format.
var testStores = []string{"store-1", "store-81a32fe"}

// Every release opens what earlier ones wrote.
func TestStoresOfReleases(t *testing.T) {
	if *writeStore != "" {
		writeTestStore(t, filepath.Join("testdata", *writeStore))
	}
	for _, name := range testStores {
		bubble.Test(t, func(t *testing.T) {
			dir := t.TempDir()
			fixture.Must(t, os.CopyFS(dir, os.DirFS(filepath.Join("testdata", name))))
			a := fixture.StartAlone(t, "a", fixture.Dir(dir))
			var hits model.Counter
			fixture.Must(t, a.Attach("hits", &hits))
			if got, _ := a.Map.Get("kept"); got != "new" || a.Map.Len() != 1 {
				t.Errorf("%s: %d keys, got %q", name, a.Map.Len(), got)
			}
			if got := hits.Value("page"); got != 2 {
				t.Errorf("%s: counted %d, want 2", name, got)
			}
			fixture.CheckInvariants(t, a)
			a.Set(t, "kept", "newer")
		})
	}
}

// writeTestStore makes such a folder. What a release has written stays as it is.
func writeTestStore(t *testing.T, to string) {
	bubble.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		for _, value := range []string{"old", "new"} { // a restart makes a log of its own
			a := fixture.StartAlone(t, "a", fixture.Dir(dir))
			var hits model.Counter
			fixture.Must(t, a.Attach("hits", &hits))
			a.Set(t, "kept", value)
			a.Set(t, "deleted", value)
			err := errors.Join(a.Map.Delete(t.Context(), "deleted"), hits.Add(t.Context(), "page", 1), a.Close())
			fixture.Must(t, err)
		}
		fixture.Must(t, os.Mkdir(to, 0o755))
		files, err := filepath.Glob(filepath.Join(dir, "*-*"))
		fixture.Must(t, err)
		for _, file := range files {
			b, err := os.ReadFile(file)
			fixture.Must(t, err)
			end := len(bytes.TrimRight(b, "\x00")) + 64 // the last record may end with zeros; then there is room for more
			fixture.Must(t, os.WriteFile(filepath.Join(to, filepath.Base(file)), b[:min(end, len(b))], 0o644))
		}
	})
}

// While a node was down it was declared lost, and nobody else had its last write. It had
// acknowledged that, so it is there when the node is back, and reaches the others. Its models may
// be attached a moment after it has joined.
func TestRetiredWhileDown(t *testing.T) {
	for _, late := range []time.Duration{0, time.Second} {
		bubble.Test(t, func(t *testing.T) {
			net := memnet.New(memnet.Config{})
			dir := t.TempDir()
			a := fixture.Start(t, net, "a", fixture.Dir(dir), collectQuickly)
			b, c := fixture.Start(t, net, "b", collectQuickly), fixture.Start(t, net, "c", collectQuickly)
			a.Set(t, "known", "v")
			fixture.Eventually(t, time.Minute, "b has it", b.Has("known", "v"))
			net.Partition([]string{"a"}, []string{"b", "c"})
			a.Set(t, "only here", "v")
			fixture.Must(t, a.Close())
			fixture.Eventually(t, time.Minute, "b declares it lost", func() bool { return b.Retire(t.Context(), "a") == nil })
			net.Heal()

			a = fixture.StartBare(t, net, "a", fixture.Dir(dir), collectQuickly)
			time.Sleep(late)
			fixture.Must(t, a.Attach("s", &a.Map))
			for _, p := range []*fixture.Node{a, b, c} {
				fixture.Eventually(t, time.Minute, p.Name+" has both", func() bool {
					return p.Has("known", "v")() && p.Has("only here", "v")() && p.Status().Clean
				})
			}
		})
	}
}

// A missing newest log is damage. The refill that follows ends in the node's own directory, even if
// Config.Dir is relative and the working directory has changed.
func TestMissingLogIsRefilled(t *testing.T) {
	base := t.TempDir()
	t.Chdir(base)
	bubble.Test(t, func(t *testing.T) {
		net := memnet.New(memnet.Config{})
		a, b := fixture.Start(t, net, "a", fixture.Dir("data")), fixture.Start(t, net, "b")
		a = restart(t, net, a, fixture.Dir("data"))
		a.Set(t, "k", "v")
		fixture.Must(t, a.Leave(t.Context()))
		logs, err := filepath.Glob(filepath.Join("data", "log-*"))
		if err != nil || len(logs) < 2 {
			t.Fatalf("the logs are %q, error %v", logs, err)
		}
		fixture.Must(t, os.Remove(logs[len(logs)-1]))
		if err := tryStart(t, gossip.Config{Name: "a", Dir: "data"}); !errors.Is(err, gossip.ErrDamaged) {
			t.Fatalf("got %v, want ErrDamaged", err)
		}
		net.Partition([]string{"a"}, []string{"b"})
		a = fixture.Start(t, net, "a", fixture.Dir("data"), func(c *gossip.Config) { c.Refill = true })
		fixture.Must(t, os.Chdir("data"))
		net.Heal()
		if err := a.Synced(t.Context()); err != nil || a.Map.Len() != 1 || b.Map.Len() != 1 {
			t.Errorf("%v, with %d and %d keys, want 1", err, a.Map.Len(), b.Map.Len())
		}
		synctest.Wait()
		if disk.IsBare(filepath.Join(base, "data")) {
			t.Error("the directory still waits for a refill")
		}
	})
}

// With Config.Refill a node whose store is damaged starts without it, and has soon what the others
// have. The damaged files are kept.
func TestRefill(t *testing.T) {
	for _, name := range []string{"snap-*", "log-*"} {
		t.Run(name[:len(name)-2], func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				net := memnet.New(memnet.Config{})
				dir := t.TempDir()
				refill := func(c *gossip.Config) { c.Dir, c.Refill = dir, true }
				a, b := fixture.Start(t, net, "a", refill), fixture.Start(t, net, "b")
				a.Set(t, "k", "v")
				a.Set(t, "deleted", "v")
				fixture.Eventually(t, time.Minute, "b has both", fixture.HaveLen(2, b))
				fixture.Must(t, a.Close())
				b.Delete(t, "deleted")
				files := func(pattern ...string) []string {
					all, err := filepath.Glob(filepath.Join(append([]string{dir}, pattern...)...))
					fixture.Must(t, err)
					return all
				}
				flipBit(t, files(name)[0], 100)
				before := len(files("*-0*"))

				a = fixture.Start(t, net, "a", refill)
				fixture.Must(t, a.Synced(t.Context()))
				if got, _ := a.Map.Get("k"); got != "v" || a.Map.Len() != 1 {
					t.Errorf("refilled: %d keys, %q", a.Map.Len(), got)
				}
				if kept := len(files("damaged-*", "*-0*")); kept != before {
					t.Errorf("%d of %d files were kept", kept, before)
				}
				a.Set(t, "new", "v")
				fixture.Must(t, b.Close())
				a = restart(t, net, a, refill)
				if a.Map.Len() != 2 || len(files("damaged-*")) != 1 {
					t.Errorf("started again: %d keys, %v", a.Map.Len(), files("damaged-*"))
				}
			})
		})
	}
}

// A node whose files were damaged is not synced before it has found another one, however long that takes.
func TestRefillWaitsForOthers(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		net, dir := memnet.New(memnet.Config{}), t.TempDir()
		refill := func(c *gossip.Config) { c.Dir, c.Refill = dir, true }
		a, b := fixture.Start(t, net, "a", refill), fixture.Start(t, net, "b")
		a.Set(t, "k", "v")
		fixture.Eventually(t, time.Minute, "b has it", b.Has("k", "v"))
		fixture.Must(t, a.Close())
		net.Partition([]string{"a"}, []string{"b"})
		logs, err := filepath.Glob(filepath.Join(dir, "log-*"))
		fixture.Must(t, err)
		flipBit(t, logs[0], 100)
		a = fixture.Start(t, net, "a", refill)
		time.Sleep(time.Minute)
		if a.Status().Synced {
			t.Errorf("alone and synced, with %d keys", a.Map.Len())
		}
		fixture.Must(t, a.Close())
		a = fixture.Start(t, net, "a", fixture.Dir(dir))
		time.Sleep(time.Minute)
		if a.Status().Synced {
			t.Errorf("started again, alone and synced, with %d keys", a.Map.Len())
		}
		net.Heal()
		if err := a.Synced(t.Context()); err != nil || a.Map.Len() != 1 {
			t.Errorf("%v, with %d keys, want 1", err, a.Map.Len())
		}
		fixture.Must(t, a.Close())
		net.Partition([]string{"a"}, []string{"b"})
		a = fixture.Start(t, net, "a", fixture.Dir(dir))
		if err := a.Synced(t.Context()); err != nil || a.Map.Len() != 1 {
			t.Errorf("alone, and whole: %v, with %d keys, want 1", err, a.Map.Len())
		}
	})
}

// A key that was deleted while a node was away does not come back with that node, though the life in which
// it was deleted is over, and forgotten, and so both know the same.
func TestDeleteByPrunedIncarnation(t *testing.T) {
	for seed := range fixture.Size[int64](4, 20) {
		bubble.Test(t, func(t *testing.T) {
			net := memnet.New(memnet.Config{Seed: seed, Faults: memnet.Faults{MinDelay: time.Millisecond, MaxDelay: 20 * time.Millisecond}})
			dirs := map[string]string{"a": t.TempDir(), "b": t.TempDir(), "c": t.TempDir()}
			open := func(name string) *fixture.Node {
				return fixture.Start(t, net, name, fixture.Dir(dirs[name]), func(c *gossip.Config) { c.ReportInterval, c.Seed = 200*time.Millisecond, seed+1 })
			}
			leave := func(p *fixture.Node) {
				fixture.Must(t, p.Leave(t.Context()))
			}
			a, b, c := open("a"), open("b"), open("c")
			a.Set(t, "k", "v")
			fixture.Eventually(t, time.Minute, "b and c have it", func() bool { return b.Has("k", "v")() && c.Has("k", "v")() })
			leave(c)
			b.Delete(t, "k")
			fixture.Eventually(t, time.Minute, "a has not", a.Has("k", ""))
			leave(b)
			b = open("b")
			fixture.Eventually(t, time.Minute, "that life of b is forgotten", func() bool { return a.Status().Vector.Len() == 1 && b.Status().Vector.Len() == 1 })
			c = open("c")
			fixture.Eventually(t, time.Minute, "c has not", c.Has("k", ""))
			time.Sleep(10 * time.Second)
			for _, p := range []*fixture.Node{a, b, c} {
				if n := p.Map.Len(); n > 0 {
					t.Errorf("seed %d: the key is back at %s", seed, p.Name)
				}
			}
		})
	}
}

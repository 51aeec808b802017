package gossip

import (
	"bytes"
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/memnet"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// quickly makes nodes collect what was deleted within seconds.
func quickly(c *Config) { c.ReportInterval, c.RemoveAfter = time.Second, 5*time.Second }

// collected is whether nothing that was deleted is kept for others any more.
func (p *peer) collected() bool {
	for _, s := range p.Status().Spaces {
		if s.Space == "s" && s.Tombstones > 0 {
			return false
		}
	}
	return true
}

// A node comes back when nobody counts on it any more, as after months. What was deleted meanwhile, and is forgotten by all, goes here,
// too, and comes back nowhere. What only this node had written stays.
func TestBackAfterMonths(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		net := memnet.New(memnet.Config{})
		dir := t.TempDir()
		a := startOn(t, net, "a", storedIn(dir), quickly)
		b, c := startOn(t, net, "b", quickly), startOn(t, net, "c", quickly)
		set(t, &a.m, "deleted", "v")
		eventually(t, time.Minute, "b has it", has(&b.m, "deleted", "v"))
		net.Partition([]string{"a"}, []string{"b", "c"})
		set(t, &a.m, "only here", "v")
		if err := a.Close(); err != nil {
			t.Fatal(err)
		}
		if err := b.m.Delete(t.Context(), "deleted"); err != nil {
			t.Fatal(err)
		}
		eventually(t, time.Minute, "the delete is forgotten", func() bool { return b.collected() && c.collected() })
		net.Heal()
		time.Sleep(time.Hour) // the bubble's time: it takes none

		a = startOn(t, net, "a", storedIn(dir), quickly)
		if err := a.Synced(t.Context()); err != nil {
			t.Fatal(err)
		}
		for _, p := range []*peer{a, b, c} {
			eventually(t, time.Minute, p.cfg.Name+" is right", func() bool {
				return has(&p.m, "deleted", "")() && has(&p.m, "only here", "v")() && p.Status().Clean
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
		a := startOn(t, net, "a", storedIn(first))
		set(t, &a.m, "k", "v")
		if err := a.Close(); err != nil {
			t.Fatal(err)
		}
		if err := os.CopyFS(second, os.DirFS(first)); err != nil {
			t.Fatal(err)
		}
		b := startOn(t, net, "b")
		for i, folder := range []string{first, second} {
			a = startOn(t, net, "a", storedIn(folder))
			eventually(t, time.Minute, "b has all", has(&b.m, "k", "v"))
			set(t, &a.m, fmt.Sprint("copy ", i), "v")
			eventually(t, time.Minute, "b has what the copy wrote", has(&b.m, fmt.Sprint("copy ", i), "v"))
			if err := a.Close(); err != nil {
				t.Fatal(err)
			}
		}
		a = startOn(t, net, "a", storedIn(first))
		eventually(t, time.Minute, "all is everywhere", func() bool { return a.m.Len() == 3 && b.m.Len() == 3 && a.Status().Clean })
		if forks := a.Status().Stats.Forks + b.Status().Stats.Forks; forks > 0 {
			t.Errorf("%d updates had two contents", forks)
		}
	})
}

// A cluster comes back without one of its nodes: the others go on, and it has all when it is back.
func TestClusterWithoutOne(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		net := memnet.New(memnet.Config{})
		dir := t.TempDir()
		start := func(name string) *peer { return startOn(t, net, name, storedIn(filepath.Join(dir, name)), quickly) }
		all := []*peer{start("a"), start("b"), start("c")}
		set(t, &all[0].m, "deleted", "v")
		for _, p := range all {
			eventually(t, time.Minute, "it is everywhere", has(&p.m, "deleted", "v"))
		}
		for _, p := range all {
			if err := p.Close(); err != nil {
				t.Fatal(err)
			}
		}
		a, b := start("a"), start("b")
		if err := a.m.Delete(t.Context(), "deleted"); err != nil {
			t.Fatal(err)
		}
		set(t, &b.m, "new", "v")
		time.Sleep(time.Hour) // the bubble's time: it takes none
		for _, p := range []*peer{a, b, start("c")} {
			eventually(t, time.Minute, p.cfg.Name+" is right", func() bool {
				return has(&p.m, "deleted", "")() && has(&p.m, "new", "v")() && p.Status().Clean
			})
		}
	})
}

// A clock that stepped back does not make a node the replica that it was, nor its writes older than
// those that it has.
func TestStoreAndClockBack(t *testing.T) {
	dir := t.TempDir()
	var before Status
	bubble.Test(t, func(t *testing.T) { // the time of a bubble begins anew
		time.Sleep(24 * time.Hour) // the bubble's time: it takes none
		a := startOn(t, memnet.New(memnet.Config{}), "a", storedIn(dir))
		set(t, &a.m, "k", "old")
		before = a.Status()
	})
	bubble.Test(t, func(t *testing.T) {
		a := startOn(t, memnet.New(memnet.Config{}), "a", storedIn(dir))
		if after := a.Status(); after.Self.Epoch <= before.Self.Epoch {
			t.Errorf("was %v, is %v", before.Self, after.Self)
		}
		set(t, &a.m, "k", "new")
		if got, _ := a.m.Get("k"); got != "new" {
			t.Errorf("after a write: got %q", got)
		}
	})
}

var writeStore = flag.String("write-store", "", "write a store into this new folder of testdata")

// stores are directories in testdata: one for each disk format, written when the format was
// introduced, and one for each release that has a disk format.
var stores = []string{"store-1", "store-81a32fe"}

// Every release opens what earlier ones wrote.
func TestStoresOfReleases(t *testing.T) {
	if *writeStore != "" {
		writeTestStore(t, filepath.Join("testdata", *writeStore))
	}
	for _, name := range stores {
		bubble.Test(t, func(t *testing.T) {
			dir := t.TempDir()
			if err := os.CopyFS(dir, os.DirFS(filepath.Join("testdata", name))); err != nil {
				t.Fatal(err)
			}
			a := startOn(t, memnet.New(memnet.Config{}), "a", storedIn(dir))
			var hits model.Counter
			attach(t, a.Node, "hits", &hits)
			if got, _ := a.m.Get("kept"); got != "new" || a.m.Len() != 1 {
				t.Errorf("%s: %d keys, got %q", name, a.m.Len(), got)
			}
			if got := hits.Value("page"); got != 2 {
				t.Errorf("%s: counted %d, want 2", name, got)
			}
			if err := a.check(); err != nil {
				t.Error(name, err)
			}
			set(t, &a.m, "kept", "newer")
		})
	}
}

// writeTestStore makes such a folder. What a release has written stays as it is.
func writeTestStore(t *testing.T, to string) {
	bubble.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		for _, value := range []string{"old", "new"} { // a restart makes a log of its own
			a := startOn(t, memnet.New(memnet.Config{}), "a", storedIn(dir))
			var hits model.Counter
			attach(t, a.Node, "hits", &hits)
			set(t, &a.m, "kept", value)
			set(t, &a.m, "deleted", value)
			err := errors.Join(a.m.Delete(t.Context(), "deleted"), hits.Add(t.Context(), "page", 1), a.Close())
			if err != nil {
				t.Fatal(err)
			}
		}
		if err := os.Mkdir(to, 0o755); err != nil {
			t.Fatal(err)
		}
		files, err := filepath.Glob(filepath.Join(dir, "*-*"))
		if err != nil {
			t.Fatal(err)
		}
		for _, file := range files {
			b, err := os.ReadFile(file)
			if err != nil {
				t.Fatal(err)
			}
			end := len(bytes.TrimRight(b, "\x00")) + 64 // the last record may end with zeros; then there is room for more
			if err := os.WriteFile(filepath.Join(to, filepath.Base(file)), b[:min(end, len(b))], 0o644); err != nil {
				t.Fatal(err)
			}
		}
	})
}

// While a node was down it was declared lost, and nobody else had its last write. It had
// acknowledged that, so it is there when the node is back, and reaches the others. Its models may
// be attached a moment after it has joined.
func TestDeclaredLostWhileDown(t *testing.T) {
	for _, late := range []time.Duration{0, time.Second} {
		bubble.Test(t, func(t *testing.T) {
			net := memnet.New(memnet.Config{})
			dir := t.TempDir()
			a := startOn(t, net, "a", storedIn(dir), quickly)
			b, c := startOn(t, net, "b", quickly), startOn(t, net, "c", quickly)
			set(t, &a.m, "known", "v")
			eventually(t, time.Minute, "b has it", has(&b.m, "known", "v"))
			net.Partition([]string{"a"}, []string{"b", "c"})
			set(t, &a.m, "only here", "v")
			if err := a.Close(); err != nil {
				t.Fatal(err)
			}
			eventually(t, time.Minute, "b declares it lost", func() bool { return b.Retire(t.Context(), "a") == nil })
			net.Heal()

			a = &peer{Node: startBare(t, net, "a", storedIn(dir), quickly)}
			time.Sleep(late) // the bubble's time: it takes none
			attach(t, a.Node, "s", &a.m)
			for _, p := range []*peer{a, b, c} {
				eventually(t, time.Minute, p.cfg.Name+" has both", func() bool {
					return has(&p.m, "known", "v")() && has(&p.m, "only here", "v")() && p.Status().Clean
				})
			}
		})
	}
}

//go:build system

package upgrade

import (
	"fmt"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/examples/internal/proctest"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/gossiptest"
)

// A new cluster starts without an operator, whichever release its first seed has.
func TestMixedFirstBoot(t *testing.T) {
	t.Parallel()
	for _, releases := range [][]release{{previous, current, current}, {current, previous, previous}} {
		for _, onDisk := range []bool{false, true} {
			t.Run(fmt.Sprintf("first=%s,data=%t", releases[0].name, onDisk), func(t *testing.T) {
				t.Parallel()
				bootTogether(t, releases, onDisk)
			})
		}
	}
}

// bootTogether starts a daemon of each release, and checks that they become one cluster.
func bootTogether(t *testing.T, releases []release, onDisk bool) {
	var seeds []string
	for range releases {
		seeds = append(seeds, proctest.UnusedAddr(t))
	}

	w := &writer{want: map[string]string{}}
	for i, r := range releases {
		d := newDaemon(t, fmt.Sprint("n", i))
		d.gossip = seeds[i]
		d.http = proctest.UnusedAddr(t)
		if onDisk {
			d.flags = []string{"-data", t.TempDir()}
		}
		d.start(r, seeds)
		w.daemons = append(w.daemons, d)
	}

	for _, d := range w.daemons {
		gossiptest.Eventually(t, d.name+" is ready", func() error {
			_, err := d.do("GET", "/readyz", "")
			return err
		})
		if _, err := d.do("PUT", "/v1/kv/"+d.name+"?confirm=3", "v"); err != nil {
			t.Fatal(err)
		}
		w.want[d.name] = "v"
	}
	w.converge(t, "all daemons have each other's keys")
}

// A daemon that has never been synced marks its directory. A rollback keeps its writes, and so does
// the next upgrade.
func TestDirectoryMarkedAsNew(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	d := newDaemon(t, "a")
	d.flags = []string{"-data", dir}
	want := map[string]string{}
	putAndStop := func(key string) {
		t.Helper()
		if _, err := d.do("PUT", "/v1/kv/"+key, "v"); err != nil {
			t.Fatal(err)
		}
		want[key] = "v"
		d.Stop(syscall.SIGKILL)
	}

	d.start(current, []string{proctest.UnusedAddr(t)})
	putAndStop("waiting")
	if _, err := os.Stat(filepath.Join(dir, "new")); err != nil {
		t.Fatalf("the directory has no marker: %v", err)
	}

	for _, r := range []release{previous, current} {
		d.start(r, nil)
		if err := d.checkKeys(want); err != nil {
			t.Errorf("%s: %v", r.name, err)
		}
		putAndStop(r.name)
	}
}

package group_test

import (
	"flag"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/group"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
)

var writeMissing = flag.String("write-missing", "", "record a delete that is kept for a missing copy in the new file testdata/NAME.zip")

// The current code reads the entry of a missing copy, and keeps the group's reserve for that copy.
func TestMissingCopiesOfReleases(t *testing.T) {
	if *writeMissing != "" {
		inCluster(t, recordMissingCopy)
	}
	for _, name := range []string{"missing-3038a91f"} {
		t.Run(name, func(t *testing.T) {
			inCluster(t, func(t *testing.T, c *cluster) {
				time.Sleep(7 * 24 * time.Hour) // each bubble starts at the same time
				c.storeIn(fixture.Unpack(t, name))
				checkMissingCopy(t, c)
			})
		})
	}
}

// storeIn gives the hosts a, b, and c and their parents subdirectories of dir.
func (c *cluster) storeIn(dir string) {
	for _, name := range []string{"a", "b", "c"} {
		c.dirs[name] = filepath.Join(dir, name, "groups")
	}
	c.options = append(c.options, func(cfg *gossip.Config) { cfg.Dir = filepath.Join(dir, cfg.Name, "node") })
}

// recordMissingCopy records three hosts of a group. The copy of c has writes that it never sent,
// and c last ran without that copy. The others have deleted one of those keys.
func recordMissingCopy(t *testing.T, c *cluster) {
	dir, ctx := t.TempDir(), t.Context()
	c.storeIn(dir)
	hosts, copies := c.startWithJob(stored)

	c.net.Partition([]string{"c"})
	fixture.Must(t, copies[2].m.Set(ctx, "job", "running"))
	fixture.Must(t, copies[2].m.Set(ctx, "unsent", "v"))
	hosts[2].crash()
	c.net.Heal()

	unmounted := c.start("c", func(cfg *group.HostConfig) { cfg.Dir = t.TempDir() })
	fixture.Must(t, copies[0].m.Delete(ctx, "job"))
	time.Sleep(pastRemoval)

	unmounted.crash()
	hosts[0].crash()
	hosts[1].crash()
	fixture.Record(t, *writeMissing, dir)
}

func checkMissingCopy(t *testing.T, c *cluster) {
	first, second := c.start("a"), c.start("b")
	a, b := first.join("g", stored), second.join("g", stored)
	time.Sleep(pastRemoval) // the members collect whatever they don't reserve
	first.awaitMembers("g", "a+* b+*")
	if got := a.Status().Reserve; got.Tombstones != 1 || !slices.Equal(got.Nodes, []string{"c"}) {
		t.Errorf("the reserve is %+v, want one tombstone for c", got)
	}

	returned := c.start("c").join("g", stored)
	time.Sleep(3 * time.Minute)
	for _, r := range []*replica{a, b, returned} {
		r.mustHave(map[string]string{"unsent": "v"})
		r.mustHaveTombstones("after the return", 0)
	}
}

//go:build long || race

package blob_test

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/blob"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/memnet"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// A store restarts twice before it finds its cluster, which has removed one pin meanwhile.
func TestLateJoinRevivesNothing(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		a, b, kept, removed := c.start("a"), c.start("b", keepBriefly), content(1, 100), content(2, 100)
		b.put("kept", kept, 2)
		ref := b.put("removed", content(3, 100), 2)
		earlier := "recovered/" + ref.String() // as in the stored pins of release 0.4
		fixture.Must(t, b.Pin(t.Context(), earlier, ref, 2))
		b.put("removed", removed, 2)
		c.net.Partition([]string{"a"})
		fixture.Must(t, b.Unpin(t.Context(), "removed"))
		for range 2 {
			a.crash()
			a = c.start("a", keepBriefly)
			time.Sleep(repairTime)
			c.wantHolders(kept, "a", "b")
		}
		c.net.Heal()
		a.awaitPin("kept")
		fixture.Must(t, a.node.Confirm(t.Context(), 2))
		if got := maps.Collect(b.Pins()); len(got) != 2 {
			t.Errorf("got the pins %v, want only the two that b had", got)
		}
		time.Sleep(repairTime)
		b.wantKeys("kept", earlier)
		c.wantHolders(removed)
		c.wantHolders(kept, "a", "b")
	})
}

func TestOlderBackupDeletesNothing(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		a, old, newer, removed := c.start("a"), content(1, 100), content(2, 100), content(3, 100)
		a.put("x", old, 1)
		var backup bytes.Buffer
		fixture.Must(t, a.node.Backup(t.Context(), &backup))
		name := "recovered/" + a.put("x", newer, 1).String()
		a.put("removed", removed, 1)
		fixture.Must(t, a.Unpin(t.Context(), "removed"))

		dir := t.TempDir()
		fixture.Must(t, gossip.Restore(t.Context(), gossip.Config{Name: "a", Dir: dir}, &backup))
		c.options = []fixture.Option{fixture.Dir(dir)}
		for range 2 {
			a.crash()
			a = c.start("a", keepBriefly)
			a.mustReadName("x", old)
			a.put("x", old, 1) // lets the writer of the lost pin be pruned
			time.Sleep(30 * time.Minute)
			a.mustReadName(name, newer)
			c.wantHolders(removed)
		}
		fixture.Must(t, a.Unpin(t.Context(), name))
		a.crash()
		a = c.start("a", keepBriefly)
		time.Sleep(repairTime)
		c.wantHolders(newer)
		a.wantKeys("x")
	})
}

// A copy was added while the store was closed, for example from a backup.
func TestForeignCopyIsRecovered(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		c.start("a").crash()
		b, data := c.start("b"), content(1, 100)
		ref := b.put("x", data, 1)
		b.crash()
		for _, path := range c.files("b") {
			fixture.Must(t, os.Rename(path, filepath.Join(c.dirs["a"], filepath.Base(path))))
		}
		c.start("a").mustReadName("recovered/"+ref.String(), data)
	})
}

// A recovered blob has a key for each lost name, and they need not fit in one write.
func TestUnpinBlobWithManyLostNames(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		c.options = append(c.options, func(cfg *gossip.Config) { cfg.MaxUpdate = 4096 })
		a := c.start("a")
		var ref blob.Ref
		for i := range 60 {
			ref = a.put(fmt.Sprint("name-", i), content(1, 100), 1)
		}
		a.crash()

		a = c.start("a")
		name := "recovered/" + ref.String()
		a.mustReadName(name, content(1, 100))
		fixture.Must(t, a.Unpin(t.Context(), name))
		if _, ok := a.Lookup(name); ok {
			t.Errorf("%s is still pinned", name)
		}
	})
}

// The pins are lost together with a store that had no chance to close, and whose journal is in some state.
func TestJournalAfterCrash(t *testing.T) {
	for name, edit := range map[string]func([]byte) []byte{
		"intact":  func(b []byte) []byte { return b },
		"torn":    func(b []byte) []byte { return append(b, `{"Ref":"12`...) },
		"damaged": func(b []byte) []byte { return bytes.ReplaceAll(b, []byte("{"), []byte("x")) },
		"of 0.4":  func([]byte) []byte { return nil },
	} {
		t.Run(name, func(t *testing.T) {
			inCluster(t, func(t *testing.T, c *cluster) {
				all, data := c.startMany("n", 2), content(1, 100)
				ref := all[0].put("x", data, 2)
				all = append(all, c.start("reader"))
				synctest.Wait()
				all[2].mustRead(ref, data)
				for _, p := range all {
					dir := t.TempDir()
					fixture.Must(t, os.CopyFS(dir, os.DirFS(c.dirs[p.name])))
					journals, _ := filepath.Glob(filepath.Join(dir, "*.id"))
					b, err := os.ReadFile(journals[0])
					fixture.Must(t, errors.Join(err, os.WriteFile(journals[0], edit(b), 0o600)))
					c.dirs[p.name] = dir
					p.crash()
				}
				for _, p := range all {
					p = c.start(p.name, keepBriefly)
					time.Sleep(repairTime)
					p.mustReadName("recovered/"+ref.String(), data)
					p.crash()
				}
			})
		})
	}
}

func TestDepartedStoresLeaveNoKeys(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		all := c.startMany("n", 4)
		all[0].put("x", content(1, 100), 1)
		fixture.Must(t, errors.Join(all[0].leave(), all[1].node.Decommission(t.Context()), all[2].Leave(t.Context())))
		time.Sleep(time.Minute)
		for _, s := range all[3].node.Status().Spaces {
			if s.Keys() != 1 {
				t.Errorf("%s has %d keys, want one for the blob or the remaining store", s.Space, s.Keys())
			}
		}
	})
}

// The stored pins have a marker that release 0.4 wrote again after the pins were lost. The
// directory also has a second journal, which does not know the copy.
func TestNewMarkerVoidsNoClaim(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		a, data, id := c.start("a"), content(1, 100), strings.Repeat("Z", 26)
		ref := a.put("x", data, 1)
		a.crash()
		fixture.Must(t, os.WriteFile(filepath.Join(c.dirs["a"], id+".id"), []byte("pins 1\n"), 0o600))
		a = c.start("a", keepBriefly)
		fixture.Must(t, a.node.Model(blob.PinsSpace).(*model.Map[blob.Pin]).Set(t.Context(), "\x00"+id, blob.Pin{}))
		time.Sleep(repairTime)
		a.mustReadName("recovered/"+ref.String(), data)
	})
}

// A node is briefly dirty if it attaches the pins after a collection. That is no sign of a lost pin.
func TestRestartAfterUnpinRecoversNothing(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		c.net.SetFaults(memnet.Faults{MinDelay: time.Millisecond, MaxDelay: time.Millisecond})
		all := c.startMany("n", 3)
		all[0].put("kept", content(1, 100), 3)
		all[0].put("removed", content(2, 100), 3)
		fixture.Must(t, all[2].Close())
		fixture.Must(t, all[0].Unpin(t.Context(), "removed"))
		time.Sleep(repairTime)

		var log fixture.Log
		s, err := blob.Open(t.Context(), all[2].node, blob.Config{Dir: c.dirs[all[2].name], Logger: log.Logger()})
		fixture.Must(t, err)
		defer s.Close()
		if got := maps.Collect(s.Pins()); len(got) != 1 || log.String() != "" {
			t.Errorf("got the pins %v and the log %q, want one pin and no log", got, log.String())
		}
	})
}

// A blob's second name is lost with the only node that knew it. Removing the first name must not delete the blob.
func TestLostSecondNameKeepsBlob(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		a, b, data := c.start("a", keepBriefly), c.start("b", keepBriefly), content(1, 100)
		ref := b.put("first", data, 2)
		c.net.Partition([]string{"a"})
		time.Sleep(repairTime)
		fixture.Must(t, a.Pin(t.Context(), "second", ref, 1))
		time.Sleep(repairTime)
		a.crash()
		c.net.Heal()
		c.start("a", keepBriefly)
		time.Sleep(repairTime)
		fixture.Must(t, b.Unpin(t.Context(), "first"))
		time.Sleep(repairTime)
		b.mustReadName("recovered/"+ref.String(), data)
	})
}

// A backup lacks one name of a blob. Nothing that happens to a newer name hides that loss.
func TestOtherNameHidesNoLoss(t *testing.T) {
	for _, fate := range []string{"removed", "rewritten"} {
		t.Run(fate, func(t *testing.T) {
			inCluster(t, func(t *testing.T, c *cluster) {
				a := c.start("a")
				b := c.start("b")
				c.net.Partition([]string{"a"})
				time.Sleep(repairTime)
				data := content(1, 100)
				ref := a.put("lost", data, 1)
				time.Sleep(time.Second)
				b.put("newer", data, 1)
				var backup bytes.Buffer
				fixture.Must(t, b.node.Backup(t.Context(), &backup))
				c.net.Heal()
				time.Sleep(repairTime)
				a.crash()
				b.crash()

				dir := t.TempDir()
				fixture.Must(t, gossip.Restore(t.Context(), gossip.Config{Name: "restored", Dir: dir}, &backup))
				c.options = []fixture.Option{fixture.Dir(dir)}
				restored := c.start("restored", keepBriefly)
				c.options = nil
				if fate == "removed" {
					fixture.Must(t, restored.Unpin(t.Context(), "newer"))
				} else {
					restored.put("newer", data, 1)
				}
				c.start("a", keepBriefly)
				fixture.Must(t, restored.Unpin(t.Context(), "newer"))
				time.Sleep(repairTime)
				restored.mustReadName("recovered/"+ref.String(), data)
			})
		})
	}
}

// One of a blob's two names is removed. The journal still has the other, although the store had no chance to close.
func TestJournalKeepsRemainingName(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		a := c.start("a")
		data := content(1, 100)
		ref := a.put("kept", data, 1)
		a.put("removed", data, 1)
		fixture.Must(t, a.Unpin(t.Context(), "removed"))
		time.Sleep(repairTime)
		synctest.Wait()
		dir := t.TempDir()
		fixture.Must(t, os.CopyFS(dir, os.DirFS(c.dirs["a"])))
		a.crash()
		c.dirs["a"] = dir
		c.start("a").mustReadName("recovered/"+ref.String(), data)
	})
}

// A pin that the program has written again needs no recovery.
func TestRewrittenPinIsNotRecovered(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		const name = "not UTF-8: \xff"
		data := content(1, 100)
		a := c.start("a")
		a.put(name, data, 1)
		a.crash()
		c.start("b").put(name, data, 1)
		a = c.start("a")
		time.Sleep(repairTime)
		a.wantKeys(name)
	})
}

// A line without a name, as in a journal of release 0.5, replaces all records of its blob.
func TestLineWithoutNameReplacesRecords(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		a := c.start("a")
		ref := a.put("x", content(1, 100), 1).String()
		a.crash()
		journals, err := filepath.Glob(filepath.Join(c.dirs["a"], "*.id"))
		fixture.Must(t, err)
		lines, err := os.ReadFile(journals[0])
		fixture.Must(t, err)
		const write = `1 1 "old"`
		lines = fmt.Appendf(lines, `{"Ref":%q,"Pinned":%q}`+"\n", ref, write)
		fixture.Must(t, os.WriteFile(journals[0], lines, 0o600))
		c.start("a").wantKeys("recovered/" + ref + "\x00lost " + write)
	})
}

//go:build long || race

package blob_test

import (
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/blob"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
)

// Nobody reads the blob, and its copies are restored anyway.
func TestScanFindsDamage(t *testing.T) {
	for name, damage := range damages {
		t.Run(name, func(t *testing.T) {
			inCluster(t, func(t *testing.T, c *cluster) {
				all, data := c.startMany("n", 2), content(1, 3*mib)
				ref := all[0].put("x", data, 2)
				fixture.Must(t, all[0].Pin(t.Context(), "x", ref, 1)) // even a surplus copy is repaired
				synctest.Wait()
				damage(c, "n1", ref)
				time.Sleep(repairTime)
				all[0].crash()
				all[1].mustRead(ref, data)
			})
		})
	}
}

// The scan skips a copy whose file is already known to be missing, so its repair must not depend on the scan.
func TestFileRemovedBetweenScans(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		all, data := c.startMany("n", 2), content(1, mib+1)
		ref := all[0].put("x", data, 2)
		fixture.Must(t, all[0].Pin(t.Context(), "x", ref, 1))
		time.Sleep(90 * time.Second) // the scan is over
		fixture.Must(t, os.Remove(c.dataFile("n1", ref)))
		time.Sleep(repairTime)
		c.wantHolders(data, "n0", "n1")
	})
}

func TestScanRate(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		a := c.start("a", func(c *blob.Config) { c.ScanRate = mib / 60 })
		ref := a.put("x", content(1, 3*mib), 1)
		time.Sleep(10 * time.Minute) // the first scan is over, and the second starts after 61 minutes
		c.flip("a", ref, 2*mib)
		if time.Sleep(53 * time.Minute); !a.Has(ref) {
			t.Error("the scan has read 3 MiB in two minutes")
		}
		if time.Sleep(2 * time.Minute); a.Has(ref) {
			t.Error("the scan has not found the damage")
		}
	})
}

func TestVanishedDisk(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		a, _, data, away := c.start("a"), c.start("b"), content(1, mib+1), filepath.Join(t.TempDir(), "away")
		ref := a.put("x", data, 2)
		a.put("unpinned", content(2, 100), 2)
		spare := c.start("c")
		time.Sleep(90 * time.Second) // the scan is over
		fixture.Must(t, os.Rename(c.dirs["a"], away))
		if time.Sleep(repairTime); a.Has(ref) || !spare.Has(ref) {
			t.Errorf("Has is %t without the disk and %t on the spare store", a.Has(ref), spare.Has(ref))
		}
		a.mustRead(ref, data)
		fixture.Must(t, a.Unpin(t.Context(), "unpinned"))
		wantError(t, "MakeRoom without the disk", a.MakeRoom(t.Context()), blob.ErrFull)
		fixture.Must(t, os.Rename(away, c.dirs["a"]))
		fixture.Eventually(t, repairTime, "the copy counts again", func() bool { return a.Has(ref) })
	})
}

func TestReadOnlyDisk(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		a, only, shared := c.start("a"), content(1, 100), content(2, 2*mib)
		ref := a.put("only", only, 1)
		b := c.start("b")
		sharedRef := a.put("shared", shared, 2)
		synctest.Wait()
		a.MakeReadOnly()
		c.flip("a", sharedRef, mib)
		a.mustRead(ref, only)
		a.mustRead(sharedRef, shared)
		a.mustRead(b.put("new", content(3, 100), 1), content(3, 100))
		fixture.Must(t, a.Leave(t.Context()))
		b.mustRead(ref, only)
	})
}

func TestBlobWithoutCopiesIsUnderreplicated(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		a, registry := c.start("a"), prometheus.NewRegistry()
		a.put("x", content(1, 100), 1)
		c.options = []fixture.Option{fixture.Metrics(registry)}
		b := c.start("b")
		a.crash()
		time.Sleep(90 * time.Second)
		if got := fixture.Sum(t, registry, "scuttlebutt_underreplicated_blobs"); got != 1 || b.Status().Underreplicated != 1 {
			t.Errorf("the metric is %v and the status is %+v, want one blob", got, b.Status())
		}
	})
}

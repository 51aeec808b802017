//go:build long || race

package blob_test

import (
	"bytes"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/blob"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
)

func TestLostUploaderKeepsOldVersion(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		c.options = []fixture.Option{fixture.Calls{PerByte: time.Microsecond}.Use}
		all, old := c.startMany("n", 3, keepBriefly), content(1, 100)
		all[0].put("x", old, 3)
		time.AfterFunc(2*time.Second, func() { c.net.Crash("n0") })
		if _, err := all[0].Put(t.Context(), "x", bytes.NewReader(content(2, 4*mib)), 3); err == nil {
			t.Fatal("Put succeeds, although its node has crashed")
		}
		fixture.Must(t, all[1].leave())
		time.Sleep(5 * time.Minute)
		all[2].mustReadName("x", old)
		if all[2].wantKeys("x"); len(c.files("n2")) != 2 {
			t.Errorf("the failed Put has left the files %q", c.files("n2"))
		}
	})
}

func TestFullStoreKeepsOldVersion(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		a, b, old, next := c.start("a", keepBriefly), c.start("b", maxBytes(1500)), content(1, 1000), content(2, 1000)
		a.put("x", old, 2)
		ref, err := a.Put(t.Context(), "x", bytes.NewReader(next), 2)
		wantError(t, "Put", err, blob.ErrTooFewCopies, blob.ErrFull)
		wantError(t, "Pin", a.Pin(t.Context(), "x", ref, 2), blob.ErrTooFewCopies)
		time.Sleep(repairTime)
		c.wantHolders(old, "a", "b")
		b.mustReadName("x", old)
		a.mustRead(ref, next) // the program may have published the reference

		c.start("c")
		fixture.Must(t, a.Pin(t.Context(), "x", ref, 2))
		a.mustReadName("x", next)
		a.wantKeys("x")
		wantError(t, "Put", errorOf(a.Put(t.Context(), "x", bytes.NewReader(old), 4)), blob.ErrTooFewCopies)
		fixture.Must(t, a.Unpin(t.Context(), "x"))
		a.wantKeys()
	})
}

// The temporary pin lasts as long as the transfer.
func TestSlowPut(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		a, _, slow, data := c.start("a"), c.start("b", keepBriefly), c.start("slow"), content(1, 100)
		ref := a.put("first", data, 3)
		fixture.Must(t, a.Unpin(t.Context(), "first"))
		slow.DelayReads(6 * time.Minute)
		time.AfterFunc(5*time.Minute, func() {
			if got := c.holders(data); len(got) != 3 {
				t.Errorf("during the call, only %q have the blob", got)
			}
		})
		fixture.Must(t, a.Pin(t.Context(), "x", ref, 3))
	})
}

// The uploader is cut off, and knows neither the new name nor the new version of the old name.
func TestFailedPutYieldsToUnseenVersion(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		all, stale, confirmed := c.startMany("n", 3, keepBriefly), content(1, 100), content(2, 100)
		all[0].put("old", stale, 3)
		c.net.Partition([]string{"n0"})
		for _, name := range []string{"old", "new"} {
			all[1].put(name, confirmed, 2)
			time.Sleep(time.Second)
			wantError(t, "Put", errorOf(all[0].Put(t.Context(), name, bytes.NewReader(stale), 2)), blob.ErrTooFewCopies)
			all[0].mustReadName(name, stale)
		}
		c.net.Heal()
		time.Sleep(repairTime)
		for _, name := range []string{"old", "new"} {
			all[0].mustReadName(name, confirmed)
			fixture.Must(t, all[0].Unpin(t.Context(), name))
		}
		all[0].wantKeys()
	})
}

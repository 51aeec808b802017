//go:build long || race

package blob_test

import (
	"bytes"
	"maps"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/blob"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
)

func TestRepair(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		a, b, data := c.start("a"), c.start("b"), content(1, mib+1)
		a.put("x", data, 2)
		c.start("full", maxBytes(100))
		c.start("d")

		for range 3 {
			b.crash()
			time.Sleep(50 * time.Second)
			b = c.start("b")
			time.Sleep(90 * time.Second)
		}
		c.wantHolders(data, "a", "b") // quick restarts move nothing

		a.crash()
		time.Sleep(repairTime)
		c.wantHolders(data, "b", "d")

		b.crash()
		time.Sleep(repairTime)
		if got := c.procs["d"].Status().Underreplicated; got != 1 {
			t.Errorf("Underreplicated = %d without a store that has room, want 1", got)
		}
		c.start("e")
		time.Sleep(repairTime)
		c.wantHolders(data, "d", "e")
		if got := c.procs["d"].Status().Underreplicated; got != 0 {
			t.Errorf("Underreplicated = %d after the repair", got)
		}
	})
}

func TestTooFewCopies(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		a, _, data := c.start("a"), c.start("b", maxBytes(100)), content(1, 1000)
		ref, err := a.Put(t.Context(), "x", bytes.NewReader(data), 2)
		wantError(t, "Put", err, blob.ErrTooFewCopies, blob.ErrFull)
		if want := "1 of 2 nodes have the blob (b: no room"; !strings.Contains(err.Error(), want) {
			t.Errorf("Put returns %q, want it to say %q", err, want)
		}
		if pin, _ := a.Lookup("x"); pin != (blob.Pin{Ref: ref, Copies: 2}) {
			t.Errorf("the pin is %+v, want %v with 2 copies", pin, ref)
		}
		c.start("c")
		time.Sleep(repairTime)
		c.wantHolders(data, "a", "c")
	})
}

// Of two concurrent calls with one name, one wins, and its blob has its copies.
func TestConcurrentPuts(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		a, b, _ := c.start("a"), c.start("b"), c.start("c")
		put := func(p *process, seed byte) func() error {
			return func() error {
				_, err := p.Put(t.Context(), "x", bytes.NewReader(content(seed, 100)), 3)
				return err
			}
		}
		errs := concurrently(put(a, 0), put(b, 1))
		winner := slices.Index(errs, nil)
		if winner < 0 {
			t.Fatalf("both calls fail: %v", errs)
		}
		c.wantHolders(content(byte(winner), 100), "a", "b", "c")
	})
}

func TestLeave(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		a, data, unpinned := c.start("a"), content(1, mib+1), content(2, 100)
		ref := a.put("x", data, 1)
		a.put("y", unpinned, 1)
		fixture.Must(t, a.Unpin(t.Context(), "y"))
		wantError(t, "Leave of the only store", a.Leave(t.Context()), blob.ErrLastCopy)
		c.start("full", maxBytes(1000))
		wantError(t, "Leave with a full store", a.Leave(t.Context()), blob.ErrLastCopy, blob.ErrFull)
		a.put("still-works", data, 1)

		// Each store leaves as soon as the next has opened, which it may not know yet.
		for _, name := range []string{"b", "c", "d"} {
			next := c.start(name)
			fixture.Must(t, a.Leave(t.Context()))
			fixture.Must(t, a.node.Leave(t.Context()))
			wantError(t, "a second Leave", a.Leave(t.Context()), gossip.ErrClosed)
			delete(c.procs, a.name)
			c.wantHolders(data, name)
			c.wantHolders(unpinned)
			a = next
		}
		a.mustRead(ref, data)
	})
}

// A store does not leave on the word of another whose copy is damaged.
func TestLeaveVerifiesOtherCopies(t *testing.T) {
	for name, damage := range damages {
		t.Run(name, func(t *testing.T) {
			inCluster(t, func(t *testing.T, c *cluster) {
				a, b, data := c.start("a"), c.start("b"), content(1, 3*mib)
				ref := a.put("x", data, 2)
				if name != "removed" { // an open file would outlive its name
					mustContinue(t, b.open(ref), data) // an open reader's earlier verification does not count
				}
				damage(c, "b", ref)
				fixture.Must(t, a.Leave(t.Context()))
				a.crash()
				b.crash()
				c.start("b").mustRead(ref, data)
			})
		})
	}
}

// A damaged copy may still have the last intact chunks.
func TestLeaveWithDamagedCopy(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		a, b, data, other := c.start("a"), c.start("b"), owned(1, 2*mib, "a", "b"), owned(2, 100, "a", "b")
		ref := a.put("x", data, 2)
		a.put("y", other, 1)
		b.crash()
		c.flip("a", ref, 0)
		c.flip("b", ref, mib)
		next := c.start("c")
		for range 2 {
			wantError(t, "Leave", a.Leave(t.Context()), blob.ErrLastCopy)
		}
		c.wantHolders(other, "a", "c")
		c.start("b")
		time.Sleep(time.Second)
		fixture.Must(t, a.Leave(t.Context()))
		next.mustRead(ref, data)
	})
}

// After a failed sync, the data that the system still returns does not count.
func TestFailedSync(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		a, b, data := c.start("a"), c.start("b"), owned(1, 2*mib, "a", "b")
		var failing atomic.Bool
		b.FailSyncs(&failing)
		ref := a.put("x", data, 1)
		r := b.open(ref)
		mustContinue(t, r, data[:mib])
		fixture.Must(t, r.Close())
		failing.Store(true)
		wantError(t, "Read", errorOf(b.read(ref)), syscall.EIO)
		failing.Store(false)
		before := b.Status().Fetched
		if b.mustRead(ref, data); b.Status().Fetched-before != 2*mib {
			t.Errorf("fetched %d bytes after the failure, want all", b.Status().Fetched-before)
		}
	})
}

func TestAllLeaveAtOnce(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		all, data := []*process{c.start("a"), c.start("b"), c.start("c")}, content(1, 100)
		all[0].put("x", data, 3)
		var leaves []func() error
		for _, p := range all {
			p.DelayReads(time.Second) // so that the handoffs overlap
			leaves = append(leaves, func() error { return p.Leave(t.Context()) })
		}
		for i, err := range concurrently(leaves...) {
			if err == nil {
				delete(c.procs, all[i].name)
			} else {
				wantError(t, "Leave", err, blob.ErrLastCopy)
			}
		}
		if c.holders(data) == nil {
			t.Error("all holders have left")
		}
	})
}

func TestUnpinnedBlobsExpire(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		a, b := c.start("a"), c.start("b")
		pinned, twice, replaced, unpinned, open := owned(1, 50, "a", "b"), owned(2, 50, "a", "b"), owned(3, 50, "a", "b"), owned(4, 50, "a", "b"), owned(5, 50, "a", "b")
		a.put("pinned", replaced, 2)
		a.put("pinned", pinned, 2)
		fixture.Must(t, b.Pin(t.Context(), "second", a.put("first", twice, 1), 2))
		a.put("unpinned", unpinned, 2)
		r := a.open(a.put("open", open, 1))
		for _, name := range []string{"first", "unpinned", "open"} {
			fixture.Must(t, a.Unpin(t.Context(), name))
		}
		time.Sleep(59 * time.Minute)
		c.wantHolders(unpinned, "a", "b")
		time.Sleep(4 * time.Minute)
		c.wantHolders(unpinned)
		c.wantHolders(replaced)
		c.wantHolders(pinned, "a", "b")
		c.wantHolders(twice, "a", "b")
		c.wantHolders(open, "a")
		fixture.Must(t, r.Close())
		if got := slices.Sorted(maps.Keys(maps.Collect(b.Pins()))); !slices.Equal(got, []string{"pinned", "second"}) {
			t.Errorf("got the pins %q", got)
		}
	})
}

// The nodes of these tests have no gossip.Config.Dir, so a restart of all of them loses the pins.
func TestLostPinsDeleteNothing(t *testing.T) {
	brief := func(c *blob.Config) { c.KeepUnpinned = time.Second }
	inCluster(t, func(t *testing.T, c *cluster) {
		a, data := c.start("a", brief), content(1, 100)
		ref := a.put("x", data, 1)
		a.crash()
		a = c.start("a", brief)
		time.Sleep(repairTime)
		c.wantHolders(data, "a")
		if pin, _ := a.Lookup("recovered/" + ref.String()); pin.Ref != ref {
			t.Errorf("got the pins %v, want one for the recovered blob", maps.Collect(a.Pins()))
		}
		fixture.Must(t, a.node.Detach(blob.PinsSpace))
		time.Sleep(repairTime)
		c.wantHolders(data, "a")
	})
}

func TestQuota(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		a, b := c.start("a", maxBytes(3500)), c.start("b", maxBytes(2500)) // b has no room for moved copies
		needed, surplus, unpinned := owned(1, 1000, "a", "b"), owned(2, 1000, "b", "a"), owned(3, 1000, "a", "b")
		a.put("needed", needed, 2)
		surplusRef := b.put("surplus", surplus, 1)
		a.mustRead(surplusRef, surplus)
		a.awaitPin("surplus")
		a.put("unpinned", unpinned, 1)
		fixture.Must(t, a.Unpin(t.Context(), "unpinned"))
		wantFull := func(size int) {
			t.Helper()
			before := c.files("a")
			ref, err := a.Put(t.Context(), "too much", bytes.NewReader(owned(9, size, "a", "b")), 1)
			wantError(t, "Put", err, blob.ErrFull)
			if _, ok := a.Lookup("too much"); ok || ref != (blob.Ref{}) || !slices.Equal(c.files("a"), before) {
				t.Fatalf("a failed Put returns %v, and leaves a pin (%v) or changes the files to %q", ref, ok, c.files("a"))
			}
		}
		wantFull(4000) // it can never fit, so nothing is deleted for it

		a.put("fourth", owned(4, 1000, "a", "b"), 1)
		c.wantHolders(unpinned)
		c.wantHolders(surplus, "a", "b")

		c.flip("b", surplusRef, 0)
		wantError(t, "MakeRoom", a.MakeRoom(t.Context()), blob.ErrFull) // the other copy is damaged, so this one is not surplus
		b.mustRead(surplusRef, surplus)
		a.put("fifth", owned(5, 1000, "a", "b"), 1)
		c.wantHolders(surplus, "b")

		wantFull(1000)
		_, err := a.read(surplusRef)
		wantError(t, "Get", err, blob.ErrFull)
		c.wantHolders(needed, "a", "b")
		if got := a.Status(); got.Blobs != 3 || got.Bytes != 3*1032 {
			t.Errorf("got the status %+v, want three blobs", got)
		}
	})
}

// While a full store waits for another to verify its copy, it confirms its own copy to that store, which
// may rely on that and delete its own. So the first store must keep its copy.
func TestSurplusCopyIsConfirmed(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		a, data := c.start("a", maxBytes(1500)), owned(1, 1000, "a", "b")
		b := c.start("b")
		ref := a.put("x", data, 1)
		b.mustRead(ref, data)
		b.awaitPin("x")
		time.Sleep(time.Second)
		b.DelayReads(10 * time.Second)
		errs := concurrently(
			func() error { return a.MakeRoom(t.Context()) },
			func() error {
				time.Sleep(time.Second)
				return b.Vouch(t.Context(), "a", "x", ref)
			},
		)
		fixture.Must(t, errs[1])
		wantError(t, "MakeRoom", errs[0], blob.ErrFull)
		c.wantHolders(data, "a", "b")
	})
}

func TestFullDisk(t *testing.T) {
	for _, room := range []int64{0, mib + 200, 2*mib + 10} { // the last lacks room only for the hash list
		inCluster(t, func(t *testing.T, c *cluster) {
			a, b, data := c.start("a"), c.start("b"), owned(1, 2*mib, "a", "b")
			var free atomic.Int64
			b.LimitDisk(&free)
			ref := a.put("x", data, 1)
			for what, try := range map[string]func() error{
				"Put":           func() error { return errorOf(b.Put(t.Context(), "y", bytes.NewReader(data), 1)) },
				"Get":           func() error { return errorOf(b.read(ref)) },
				"a second copy": func() error { return a.Pin(t.Context(), "x", ref, 2) },
			} {
				free.Store(room)
				wantError(t, what, try(), blob.ErrFull)
				if got := c.files("b"); got != nil || b.Has(ref) || b.Status().Bytes != 0 {
					t.Fatalf("with %d bytes free, %s leaves the files %q and the status %+v", room, what, got, b.Status())
				}
			}
			free.Store(3 * mib)
			b.mustRead(ref, data)
		})
	}
}

func errorOf[T any](_ T, err error) error { return err }

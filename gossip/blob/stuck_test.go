//go:build long || race

package blob_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/blob"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// hangDisk makes the writes of a store hang until the test ends.
func (p *process) hangDisk() *fixture.Disk {
	disk := new(fixture.Disk)
	disk.UseForBlobs(p.Store)
	disk.Hang()
	p.c.t.Cleanup(disk.Resume)
	return disk
}

func (p *process) stateOf(name string) transport.State {
	for _, m := range p.node.Members() {
		if m.Name == name {
			return m.State
		}
	}
	return transport.Failed
}

func wantFaster(t *testing.T, what string, limit time.Duration, f func()) {
	t.Helper()
	began := time.Now()
	f()
	if took := time.Since(began); took > limit {
		t.Errorf("%s took %v, want at most %v", what, took, limit)
	}
}

// Only the first Put waits for a stuck store, and that store gets copies again once it has recovered.
func TestPutMovesOnFromStuckStore(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		a, _, sick := c.start("a"), c.start("b"), c.start("sick")
		c.awaitStores()
		disk := sick.hangDisk()
		wantFaster(t, "putting five blobs", 5*time.Second, func() {
			for i := range byte(5) {
				data := owned(i, 100, "sick", "a", "b")
				a.put(fmt.Sprint(i), data, 2)
				c.wantHolders(data, "a", "b")
			}
		})
		disk.Resume()
		time.Sleep(time.Minute)
		data := owned(9, 100, "sick", "a", "b")
		a.put("later", data, 2)
		c.wantHolders(data, "a", "sick")
	})
}

// Only the first read waits for a holder whose reads hang.
func TestReadsAvoidStuckStore(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		b, sick := c.start("b"), c.start("sick")
		c.awaitStores()
		blobs := map[blob.Ref][]byte{}
		for i := range byte(4) {
			data := owned(i, 100, "sick", "b", "reader")
			blobs[b.put(fmt.Sprint(i), data, 2)] = data
		}
		reader := c.start("reader")
		c.awaitStores()
		sick.DelayReads(time.Minute)
		wantFaster(t, "reading four blobs", 15*time.Second, func() {
			for ref, data := range blobs {
				reader.mustRead(ref, data)
			}
		})
	})
}

// An uploader behind a NAT is a last resort too, but a better one than a stuck store.
func TestStuckStoreIsTheVeryLastResort(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		c.options = []fixture.Option{fixture.Calls{Silent: []string{"a"}}.Use}
		a, _, sick := c.start("a"), c.start("b"), c.start("sick")
		c.awaitStores()
		sick.hangDisk()
		wantFaster(t, "Put", 10*time.Second, func() { a.put("x", owned(1, 100, "sick", "b", "a"), 2) })
	})
}

// A store can delete its surplus copy as soon as the holder has recovered.
func TestEvictionAfterHolderWasStuck(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		a, b, data := c.start("a"), c.start("b"), owned(1, 100, "b", "a")
		c.awaitStores()
		a.put("surplus", data, 1)
		disk := b.hangDisk()
		a.put("finds b stuck", owned(2, 100, "b", "a"), 1)
		disk.Resume()
		time.Sleep(time.Second)
		fixture.Must(t, a.MakeRoom(t.Context()))
		c.wantHolders(data, "b")
	})
}

func TestLeaveWithoutBlobsReportsNoLoss(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		c.options = []fixture.Option{fixture.Dir(t.TempDir())}
		a := c.start("a")
		c.options = nil
		c.start("b")
		if err := a.node.Leave(within(t, 0)); errors.Is(err, gossip.ErrNotHandedOver) {
			t.Errorf("Leave with an ended context returns %v, but nothing is at risk", err)
		}
	})
}

// A transfer that keeps advancing is not abandoned, however long it takes, even for a second caller that waits for it.
func TestSlowStoreIsNotStuck(t *testing.T) {
	for name, silent := range map[string][]string{"dialed": nil, "inline": {"a"}} {
		t.Run(name, func(t *testing.T) {
			inCluster(t, func(t *testing.T, c *cluster) {
				c.options = []fixture.Option{fixture.Calls{PerByte: 2 * time.Microsecond, Silent: silent}.Use}
				a, _, _ := c.start("a"), c.start("owner"), c.start("other")
				c.awaitStores()
				data := owned(1, 5*mib, "owner", "other", "a")
				put := func(name string) func() error {
					return func() error { return errorOf(a.Put(t.Context(), name, bytes.NewReader(data), 1)) }
				}
				fixture.Must(t, errors.Join(concurrently(put("x"), put("y"))...))
				c.wantHolders(data, "a", "owner")
			})
		})
	}
}

// A transfer that outlasts the context does not turn the departure into a crash.
func TestSlowBlobDelaysNoDeparture(t *testing.T) {
	for _, hasDeadline := range []bool{true, false} {
		inCluster(t, func(t *testing.T, c *cluster) {
			c.options = []fixture.Option{fixture.Calls{PerByte: 20 * time.Microsecond}.Use}
			a := c.start("a")
			a.put("x", content(1, mib), 1)
			b := c.start("b")
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			if hasDeadline {
				ctx = within(t, 10*time.Second)
			} else {
				time.AfterFunc(10*time.Second, cancel)
			}
			began := time.Now()
			wantError(t, "Leave", a.node.Leave(ctx), gossip.ErrNotHandedOver)
			if got := b.stateOf("a"); got != transport.Left {
				t.Errorf("deadline: %t: after %v, the node is listed as %v, want left", hasDeadline, time.Since(began), got)
			}
		})
	}
}

func TestPutOnLeavingNode(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		a, _ := c.start("a"), c.start("b")
		fixture.Must(t, a.node.HandOff(within(t, time.Minute)))
		wantError(t, "Put", errorOf(a.Put(t.Context(), "x", bytes.NewReader(nil), 1)), gossip.ErrClosed)
	})
}

// The pin reaches a store only after the data that was written before it.
func TestPutWaitsForStoreThatIsBehind(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		a, _ := c.start("a"), c.start("behind")
		c.awaitStores()
		var bulk model.Map[[]byte]
		fixture.Must(t, a.node.Attach("bulk", &bulk))
		c.net.SetBandwidth("behind", 200_000)
		for i := range byte(250) {
			fixture.Must(t, bulk.Set(t.Context(), fmt.Sprint(i), content(i, 2000)))
		}
		data := content(1, 100)
		a.put("x", data, 2)
		c.wantHolders(data, "a", "behind")
	})
}

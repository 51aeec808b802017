//go:build long || race

package blob_test

import (
	"bytes"
	"context"
	"errors"
	"io"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/blob"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// leave stops a process for a restart.
func (p *process) leave() error {
	delete(p.c.procs, p.name)
	return p.node.Leave(within(p.c.t, time.Minute))
}

// Leave copies a blob only if no other live store has it intact.
func TestNodeLeave(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		a, b, d, data := c.start("a"), c.start("b"), c.start("d"), content(1, 2*mib)
		ref := a.put("x", data, 3)
		next := c.start("next")
		fixture.Must(t, a.leave())
		c.wantHolders(data, "b", "d")
		wantError(t, "Get", errorOf(a.read(ref)), gossip.ErrClosed)

		c.flip("d", ref, mib)
		fixture.Must(t, b.leave())
		c.wantHolders(data, "d")
		fixture.Must(t, d.leave())
		c.wantHolders(data, "next")

		bare := fixture.StartBare(t, c.net, "without-a-store")
		wantError(t, "Leave of the last store", next.leave(), gossip.ErrNotHandedOver, blob.ErrLastCopy)
		next = c.start("next")
		fixture.Must(t, bare.Leave(t.Context()))
		fixture.Must(t, next.leave()) // the cluster ends
	})
}

// A transfer that uses up the deadline does not cost the node's own writes.
func TestSlowBlobDelaysNoWrites(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		c.options = []fixture.Option{fixture.Calls{PerByte: 5 * time.Microsecond}.Use, func(c *gossip.Config) { c.RoundsOnly, c.Interval = true, time.Minute }}
		a := c.start("a")
		a.put("x", content(1, 4*mib), 1)
		b := c.start("b")
		var onA, onB model.Map[blob.Ref]
		fixture.Must(t, errors.Join(a.node.Attach("m", &onA), b.node.Attach("m", &onB), onA.Set(t.Context(), "k", blob.Ref{})))
		err := a.node.Leave(within(t, 5*time.Second))
		wantError(t, "Leave", err, gossip.ErrNotHandedOver, context.DeadlineExceeded)
		if onB.Len() != 1 || strings.Contains(err.Error(), "keys") {
			t.Errorf("Leave returns %q, and b has %d of 1 keys", err, onB.Len())
		}
	})
}

func TestDecommission(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		a, _, data := c.start("a"), c.start("b"), content(1, 100)
		a.put("x", data, 2)
		err := a.node.Decommission(t.Context())
		wantError(t, "Decommission", err, gossip.ErrNotHandedOver, blob.ErrTooFewCopies)
		if want := `1 of 2 other nodes have the blob "x"`; !strings.Contains(err.Error(), want) {
			t.Errorf("Decommission returns %q, want it to say %q", err, want)
		}
		a.put("still works", data, 2)

		c.start("c")
		fixture.Must(t, a.Close())
		wantError(t, "Decommission with a closed store", a.node.Decommission(t.Context()), gossip.ErrNotHandedOver)
		fixture.Must(t, errorOf(blob.Open(t.Context(), a.node, blob.Config{Dir: c.dirs["a"]})))
		fixture.Must(t, a.node.Decommission(t.Context()))
		delete(c.procs, "a")
		c.wantHolders(data, "b", "c")
	})
}

func TestNodeClosesDuringBlockedPut(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		a, done := c.start("a"), make(chan error)
		r, w := io.Pipe()
		go func() { done <- errorOf(a.Put(t.Context(), "x", r, 1)) }()
		synctest.Wait()
		fixture.Must(t, errors.Join(a.node.Close(), w.Close()))
		if wantError(t, "Put", <-done, gossip.ErrClosed); c.files("a") != nil {
			t.Errorf("Put leaves the files %q", c.files("a"))
		}
	})
}

func TestBlobsIgnoreMaxCalls(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		c.options = []fixture.Option{func(cfg *gossip.Config) { cfg.MaxCalls = 1 }}
		a, b, data := c.start("a"), c.start("b"), content(1, 100)
		fixture.UseUpCalls(t, a.node)
		fixture.UseUpCalls(t, b.node)
		a.put("x", data, 2)
		c.wantHolders(data, "a", "b")
	})
}

// A Put that fails during a handoff must not pin a blob that the handoff has not seen.
func TestPutDuringHandoffPinsNothing(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		c.options = []fixture.Option{fixture.Calls{PerByte: 5 * time.Microsecond}.Use}
		a, b := c.start("a"), c.start("b")
		a.put("slow", owned(1, mib, "a", "b"), 1)
		errs := concurrently(
			func() error {
				return errorOf(a.Put(within(t, 2*time.Second), "x", bytes.NewReader(content(2, mib)), 2))
			},
			func() error {
				time.Sleep(time.Second)
				return a.node.Decommission(t.Context())
			},
		)
		if _, ok := b.Lookup("x"); ok || errs[0] == nil || errors.Is(errs[0], blob.ErrTooFewCopies) || errs[1] != nil {
			t.Errorf("the calls return %v, and the name exists: %t", errs, ok)
		}
	})
}

//go:build long

package virtual

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"net"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/message"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/memnet"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/wire"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// missDeletes runs a node b until it has the keys of a, and deletes four of every n keys while it
// is away. With fewer deletes, a resync would not list the range. It returns the option with which
// b restarts. Node a must have no reserve.
func missDeletes(t *testing.T, net *memnet.Network, a *fixture.Node, keys, n int) fixture.Option {
	t.Helper()
	for i := range keys {
		a.Set(t, fmt.Sprint(i), "v")
	}
	dir := fixture.Dir(t.TempDir())
	b := fixture.Start(t, net, "b", dir)
	fixture.Must(t, b.Synced(t.Context()))
	fixture.Must(t, b.Leave(t.Context()))
	for i := 0; i < keys; i += n {
		for j := range 4 {
			a.Delete(t, fmt.Sprint(i+j))
		}
	}
	fixture.Eventually(t, time.Hour, "the tombstones are collected", func() bool { return collected(a) && a.Status().Reserve.Tombstones == 0 })
	return dir
}

// A repair does not need a separate round trip for each range of keys, or for each space.
func TestRepairOverlapsRequests(t *testing.T) {
	const roundTrip, maxRoundTrips = 200 * time.Millisecond, 20
	for name, tt := range map[string]struct{ keys, spaces int }{"ranges": {30_000, 0}, "spaces": {10, 100}} {
		t.Run(name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				net := memnet.New(memnet.Config{})
				a := fixture.Start(t, net, "a", fixture.NoReserve)
				for i := range tt.spaces {
					var m model.Map[string]
					fixture.Must(t, a.Attach(fmt.Sprint("space", i), &m))
					fixture.Must(t, m.Set(t.Context(), "k", "v"))
				}
				dir := missDeletes(t, net, a, tt.keys, 600)
				net.SetFaults(memnet.Faults{MinDelay: roundTrip / 2})
				b := fixture.Start(t, net, "b", dir)
				fixture.Must(t, b.Synced(within(t, maxRoundTrips*roundTrip)))
				wantSameLen(t, "Synced", b, a)
			})
		})
	}
}

// isList reports whether an encoded message lists the updates of a range for a repair.
func isList(b []byte) bool {
	m, err := wire.New("scuttlebutt").Decode(slices.Clone(b))
	return err == nil && m.Kind == message.Repair && m.Repair.Phase == message.RepairDots
}

// A listDropper is a transport on which every repair begins, and then fails.
type listDropper struct {
	*memnet.Endpoint
	fixed atomic.Bool
}

func (d *listDropper) use(c *gossip.Config) {
	d.Endpoint = c.Transport.(*memnet.Endpoint)
	c.Transport = d
}

func (d *listDropper) Send(to string, ch transport.Channel, msg []byte) error {
	if !d.fixed.Load() && isList(msg) {
		return nil
	}
	return d.Endpoint.Send(to, ch, msg)
}

func TestSyncedReportsFailingRepair(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		net, dropper := memnet.New(memnet.Config{}), new(listDropper)
		a := fixture.Start(t, net, "a", dropper.use, fixture.NoReserve)
		b := fixture.Start(t, net, "b", missDeletes(t, net, a, 10, 5))
		if err := b.Synced(within(t, 2*time.Minute)); !errors.Is(err, gossip.ErrStalled) || b.Status().Synced {
			t.Fatalf("Synced = %v, and Status.Synced = %t; want ErrStalled and false", err, b.Status().Synced)
		}
		dropper.fixed.Store(true)
		fixture.Eventually(t, time.Minute, "Synced succeeds", func() bool { return b.Synced(t.Context()) == nil })
		wantSameLen(t, "Synced", b, a)
	})
}

// copyWithoutLists copies one direction of a Sync, except for the frames that isList matches.
func copyWithoutLists(to io.Writer, from io.Reader) error {
	if _, err := io.CopyN(to, from, int64(len("scuttlebutt sync 1\n"))); err != nil {
		return err
	}
	for number := uint64(0); ; {
		head := make([]byte, 9) // the kind, the length, and the checksum
		if _, err := io.ReadFull(from, head); err != nil {
			return err
		}
		content := make([]byte, binary.BigEndian.Uint32(head[1:]))
		if _, err := io.ReadFull(from, content); err != nil {
			return err
		}
		if isList(content) {
			continue
		}
		summed := slices.Concat(binary.BigEndian.AppendUint64(nil, number), head[:5], content)
		binary.BigEndian.PutUint32(head[5:], crc32.Checksum(summed, crc32.MakeTable(crc32.Castagnoli)))
		number++
		if _, err := to.Write(slices.Concat(head, content)); err != nil {
			return err
		}
	}
}

func TestSyncReportsFailingRepair(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		network := memnet.New(memnet.Config{})
		a, _ := fixture.Start(t, network, "a", collectSoon, fixture.NoReserve), fixture.Start(t, network, "b", collectSoon, fixture.NoReserve)
		edge := fixture.StartAlone(t, "edge", collectSoon, fixture.NoReserve)
		setSparseKeys(t, a)
		errs, _ := syncBoth(t.Context(), a, edge, gossip.SyncConfig{})
		awaitSync(t, errs)
		deleteSparsely(t, a)

		atSource, fromSource := net.Pipe()
		atEdge, toEdge := net.Pipe()
		go copyWithoutLists(toEdge, fromSource)
		go io.Copy(fromSource, toEdge)
		ctx := within(t, 2*time.Minute)
		sent := make(chan error)
		go func() { sent <- a.Sync(ctx, atSource, gossip.SyncConfig{}) }()
		if err := edge.Sync(ctx, atEdge, gossip.SyncConfig{}); !errors.Is(err, gossip.ErrStalled) {
			t.Errorf("Sync = %v, want ErrStalled", err)
		}
		if err := <-sent; err == nil {
			t.Error("Sync at the other end = nil, want an error")
		}
		fromSource.Close()
		toEdge.Close()

		errs, _ = syncBoth(t.Context(), a, edge, gossip.SyncConfig{})
		awaitSync(t, errs)
		wantSameLen(t, "another Sync", edge, a)
	})
}

// Only one of the leaving nodes serves the resync, but both must wait for it.
func TestTwoLeaveDuringSlowRepair(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		net := memnet.New(memnet.Config{})
		a, c := fixture.Start(t, net, "a", fixture.NoReserve), fixture.Start(t, net, "c", fixture.NoReserve)
		dir := missDeletes(t, net, a, 30_000, 200)
		fixture.Eventually(t, time.Hour, "c has collected too", func() bool { return collected(c) })
		time.Sleep(time.Minute) // until no earlier transfer can explain a delay
		net.SetFaults(memnet.Faults{MinDelay: 100 * time.Millisecond})
		net.SetBandwidth("b", 200_000)
		b := fixture.Start(t, net, "b", dir)
		errs := make(chan error)
		go func() { errs <- c.Leave(t.Context()) }()
		fixture.Must(t, errors.Join(a.Leave(t.Context()), <-errs))
		wantSameLen(t, "Leave", b, a)
	})
}

// Two nodes return after they have missed a delete, and the only node that knows of it fails during their repair.
// They must not count as a majority, which would become clean without the delete.
func TestRepairingNodesDoNotVote(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		net := memnet.New(memnet.Config{})
		a := fixture.Start(t, net, "a", collectSoon, fixture.NoReserve, new(listDropper).use)
		b, c := fixture.Start(t, net, "b", collectSoon, fixture.NoReserve), fixture.Start(t, net, "c", collectSoon, fixture.NoReserve)
		x, y := fixture.Start(t, net, "x", collectSoon, fixture.NoReserve), fixture.Start(t, net, "y", collectSoon, fixture.NoReserve)
		setValues(t, a, 5, 1)
		fixture.Eventually(t, time.Minute, "all have the keys", fixture.HaveLen(5, b, c, x, y))
		net.Partition([]string{"x", "y"})
		for i := range 4 { // enough to need a list
			a.Delete(t, fmt.Sprint(i))
		}
		token := a.Token()
		fixture.Eventually(t, time.Hour, "the tombstone is collected", func() bool { return collected(a) })
		fixture.Must(t, errors.Join(b.Leave(t.Context()), c.Leave(t.Context())))
		net.Heal()
		time.Sleep(20 * time.Second) // many report intervals
		if err := a.Close(); !errors.Is(err, gossip.ErrNotHandedOver) {
			t.Errorf("Close = %v, want ErrNotHandedOver, because the deletes are lost", err)
		}

		if err := x.Await(within(t, 2*time.Minute), token); err == nil {
			t.Fatalf("Await = nil with %d keys, want an error", x.Map.Len())
		}
		fixture.Must(t, x.Retire(t.Context(), "a"))
		fixture.Eventually(t, time.Minute, "Retire ends the wait", func() bool { return x.Status().Clean && y.Status().Clean })
	})
}

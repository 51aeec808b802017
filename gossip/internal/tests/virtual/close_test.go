//go:build long || race

package virtual

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/memnet"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// A closeRun has two members, and closes a.
type closeRun struct {
	t    *testing.T
	net  *memnet.Network
	a, b *fixture.Node
	log  fixture.Log
}

const closeDelay = 20 * time.Millisecond

func startCloseRun(t *testing.T, opts ...fixture.Option) *closeRun {
	r := &closeRun{t: t, net: slowNetwork(closeDelay)}
	r.a = fixture.Start(t, r.net, "a", append([]fixture.Option{r.log.Use}, opts...)...)
	r.b = fixture.Start(t, r.net, "b")
	r.a.Set(t, "old", "v")
	time.Sleep(time.Minute)
	return r
}

func (r *closeRun) write()    { r.a.Set(r.t, "k", "v") }
func (r *closeRun) delete()   { r.a.Delete(r.t, "old") }
func (r *closeRun) cut()      { r.net.Partition([]string{"a"}) }
func (r *closeRun) deafen()   { r.net.SetFaults(memnet.Faults{Loss: 1, Streams: true}) }
func (r *closeRun) wait()     { time.Sleep(time.Minute) }
func (r *closeRun) waitLong() { time.Sleep(time.Hour) }
func (r *closeRun) closeB()   { fixture.Must(r.t, r.b.Close()) }
func (r *closeRun) leaveB()   { fixture.Must(r.t, r.b.Leave(r.t.Context())) }
func (r *closeRun) writeB()   { r.b.Set(r.t, "theirs", "v") }
func (r *closeRun) retireB()  { fixture.Must(r.t, r.a.Retire(r.t.Context(), "b")) }

func (r *closeRun) announce() {
	var p model.Presence[string]
	fixture.Must(r.t, r.a.Attach("presence", &p))
	fixture.Must(r.t, p.Set(r.t.Context(), "here"))
	fixture.Must(r.t, r.a.SetReady(r.t.Context(), true))
}

// wantClose closes a node, and checks the result and the time that it takes.
func wantClose(t *testing.T, n *fixture.Node, want error, limit time.Duration) {
	t.Helper()
	began := time.Now()
	err := n.Close()
	if took := time.Since(began); !errors.Is(err, want) || took > limit {
		t.Errorf("Close = %v after %v, want %v within %v", err, took, want, limit)
	}
}

func TestCloseWithWrites(t *testing.T) {
	type R = *closeRun
	type steps = []func(R)
	lost := gossip.ErrNotHandedOver
	for name, tt := range map[string]struct {
		steps steps
		want  error
		limit time.Duration
	}{
		"replicated writes":        {steps{R.cut}, nil, 0},
		"only presence and tags":   {steps{R.cut, R.announce}, nil, 0},
		"only the writes of peers": {steps{R.writeB, R.wait, R.cut}, nil, 0},
		"peer has left":            {steps{R.leaveB, R.write}, nil, 0},
		"peer was closed":          {steps{R.closeB, R.write}, nil, 0},
		"peer was retired":         {steps{R.closeB, R.wait, R.retireB, R.write}, nil, 0},
		"sent but not received":    {steps{R.deafen, R.write}, lost, time.Second},
		"delete":                   {steps{R.deafen, R.delete}, lost, time.Second},
		"new partition":            {steps{R.cut, R.write}, lost, time.Second},
		"failed peer was removed":  {steps{R.cut, R.waitLong, R.write}, lost, 0},
		"peer is listed as failed": {steps{R.cut, R.wait, R.write}, lost, 0},
	} {
		t.Run(name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				r := startCloseRun(t)
				for _, step := range tt.steps {
					step(r)
				}

				wantClose(t, r.a, tt.want, tt.limit)
				if logged := r.log.Has("closed before another node had")(); logged != (tt.want != nil) {
					t.Errorf("the log reports a loss: %t, want the result %v", logged, tt.want)
				}
			})
		})
	}
}

func TestClosePassesOnWrites(t *testing.T) {
	for _, roundsOnly := range []bool{false, true} {
		bubble.Test(t, func(t *testing.T) {
			r := startCloseRun(t, func(c *gossip.Config) { c.RoundsOnly = roundsOnly })
			r.write()
			r.delete()

			wantClose(t, r.a, nil, 500*time.Millisecond)
			if !r.b.Has("k", "v")() || !r.b.Has("old", "")() {
				t.Errorf("RoundsOnly=%t: the peer lacks the write or the delete", roundsOnly)
			}
		})
	}
}

func TestCloseWithDirDoesNotWait(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		r := startCloseRun(t, fixture.Dir(t.TempDir()))
		r.cut()
		r.write()
		wantClose(t, r.a, nil, 0)
	})
}

func TestCloseOfSingleNode(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		n := fixture.StartAlone(t, "a")
		fixture.Must(t, n.Synced(t.Context()))
		n.Set(t, "k", "v")
		wantClose(t, n, nil, 0)
	})
}

// A transport that has stopped lists no members, which must not look like the end of the cluster.
func TestCloseAfterCrash(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		r := startCloseRun(t)
		r.deafen()
		r.write()
		r.net.Crash("a")
		if err := r.a.Close(); err == nil {
			t.Error("Close = nil, want an error")
		}
	})
}

func TestCloseWithOnlyStream(t *testing.T) {
	twoWay := [2]gossip.SyncConfig{{Live: true}, {Live: true, Client: true}}
	oneWay := [2]gossip.SyncConfig{{Live: true, WriteOnly: true}, {Live: true, ReadOnly: true}}
	for name, tt := range map[string]struct {
		ends  [2]gossip.SyncConfig
		isCut bool
	}{
		"two-way": {twoWay, false},
		"one-way": {oneWay, false},
		"ended":   {twoWay, true},
	} {
		t.Run(name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				server, device := startCloseRun(t).a, fixture.StartAlone(t, "device")
				_, cut := connect(t.Context(), device, tt.ends[0], server, tt.ends[1], 0)
				defer cut()
				time.Sleep(time.Minute)
				var want error
				if tt.isCut {
					cut()
					time.Sleep(time.Second)
					want = gossip.ErrNotHandedOver
				}
				device.Set(t, "k", "v")

				wantClose(t, device, want, 100*time.Millisecond)
				if arrived := server.Has("k", "v")(); arrived == tt.isCut {
					t.Errorf("the server has the write: %t, want %t", arrived, !tt.isCut)
				}
			})
		})
	}
}

func TestCloseAfterFinishedSync(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		server, device := startCloseRun(t).a, fixture.StartAlone(t, "device")
		device.Set(t, "k", "v")
		errs, cut := connect(t.Context(), device, gossip.SyncConfig{}, server, gossip.SyncConfig{}, 0)
		mustAll(t, <-errs, <-errs)
		cut()
		wantClose(t, device, nil, 0)
	})
}

// Every write that succeeds arrives, however it interleaves with several calls of Close.
func TestCloseBesideWriters(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		r := startCloseRun(t)
		var wg sync.WaitGroup
		written := 0
		wg.Go(func() {
			for r.a.Map.Set(t.Context(), fmt.Sprint(written), "v") == nil {
				written++
				time.Sleep(time.Millisecond)
			}
		})
		time.Sleep(100 * time.Millisecond)
		results := make([]error, 3)
		for i := range results {
			wg.Go(func() { results[i] = r.a.Close() })
		}
		wg.Wait()

		if got := r.b.Map.Len() - 1; got != written {
			t.Errorf("the peer has %d of %d writes", got, written)
		}
		if err := errors.Join(results...); errors.Is(err, gossip.ErrNotHandedOver) {
			t.Errorf("Close = %v, want no loss", err)
		}
	})
}

func TestConcurrentClosesReportLoss(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		r := startCloseRun(t)
		r.deafen()
		r.write()
		var wg sync.WaitGroup
		for range 3 {
			wg.Go(func() { wantClose(t, r.a, gossip.ErrNotHandedOver, time.Second) })
			time.Sleep(100 * time.Millisecond)
		}
		wg.Wait()
	})
}

// A callingHandler calls a function for each record.
type callingHandler func()

func (h callingHandler) Enabled(context.Context, slog.Level) bool { return true }
func (h callingHandler) WithAttrs([]slog.Attr) slog.Handler       { return h }
func (h callingHandler) WithGroup(string) slog.Handler            { return h }

func (h callingHandler) Handle(context.Context, slog.Record) error {
	h()
	return nil
}

func TestLogHandlerClosesWithWrites(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		toClose := make(chan *closeRun, 1)
		result := make(chan error)
		handler := callingHandler(func() {
			select {
			case r := <-toClose:
				result <- errors.Join(r.a.Map.Set(t.Context(), "k", "v"), r.a.Close())
			default:
			}
		})
		r := startCloseRun(t, func(c *gossip.Config) { c.Logger = slog.New(handler) })
		toClose <- r
		fixture.Start(t, r.net, "c") // a logs the new member

		fixture.Must(t, <-result)
		if !r.b.Has("k", "v")() {
			t.Error("the peer lacks the write")
		}
	})
}

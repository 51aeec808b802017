//go:build long || race

package blob_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"math/rand/v2"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/blob"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/memnet"
)

// An edge is a store that lacks a blob, and needs about 0.4 seconds to fetch each chunk.
type edge struct {
	*process
	origin *process
	data   []byte
	ref    blob.Ref

	dials, received atomic.Int64 // as its transport counts them
}

func (c *cluster) startEdge(size int, options ...func(*blob.Config)) *edge {
	e := &edge{origin: c.start("origin"), data: content(1, size)}
	e.ref = e.origin.put("x", e.data, 1)
	calls := fixture.Calls{
		OnDial: func(string) { e.dials.Add(1) },
		OnRead: func(_ string, n int) { e.received.Add(int64(n)) },
	}
	c.nodeOptions = map[string][]fixture.Option{"edge": {calls.Use}}
	e.process = c.start("edge", options...)
	c.awaitStores()

	c.net.SetFaults(memnet.Faults{MinDelay: 10 * time.Millisecond, Calls: true})
	c.net.SetBandwidth("edge", 20e6)
	e.dials.Store(0)
	e.received.Store(0)
	return e
}

// check reads the blob from an offset to its end, and compares it with the original.
func (e *edge) check(offset int, timeout time.Duration) error {
	r, err := e.Get(within(e.c.t, timeout), e.ref)
	if err != nil {
		return err
	}
	defer r.Close()
	return e.checkRange(r, offset, len(e.data))
}

func (e *edge) checkRange(r *blob.Reader, from, to int) error {
	if _, err := r.Seek(int64(from), io.SeekStart); err != nil {
		return err
	}
	buf := make([]byte, 8<<10)
	for from < to {
		n, err := r.Read(buf)
		if err != nil {
			return err
		}
		if !bytes.HasPrefix(e.data[from:], buf[:n]) {
			return fmt.Errorf("wrong content at byte %d", from)
		}
		from += n
	}
	return nil
}

func (e *edge) wantReceived(limit int64) {
	e.c.t.Helper()
	const overhead = 10_000
	if got := e.received.Load(); got > limit+overhead {
		e.c.t.Errorf("received %d bytes, want at most %d", got, limit)
	}
}

// crowd calls f from n goroutines, and returns the bytes that the process has allocated meanwhile.
func crowd(t *testing.T, n int, f func(i int) error) uint64 {
	t.Helper()
	var calls []func() error
	for i := range n {
		calls = append(calls, func() error { return f(i) })
	}

	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	for _, err := range concurrently(calls...) {
		fixture.Must(t, err)
	}
	runtime.ReadMemStats(&after)
	return after.TotalAlloc - before.TotalAlloc
}

func TestCrowdCostsOneCall(t *testing.T) {
	const callers = 50
	read := func(e *edge) error { return e.check(0, time.Hour) }
	putMany := func(e *edge) {
		e.origin.crash()
		for i := range 100 {
			e.put("many", content(byte(i), 10), 1)
		}
	}
	for name, test := range map[string]struct {
		prepare   func(*edge)
		call      func(*edge) error
		perCaller uint64 // the bytes that each further caller may allocate
	}{
		"remote":  {func(*edge) {}, read, 64 << 10},
		"no disk": {func(e *edge) { e.MakeReadOnly() }, read, 64 << 10},
		"local": {func(e *edge) {
			e.mustRead(e.ref, e.data)
			e.DelayReads(time.Second)
		}, func(e *edge) error { return e.checkRange(e.open(e.ref), 0, mib) }, 64 << 10},
		"missing": {func(e *edge) { e.ref.Size++ }, func(e *edge) error {
			err := e.check(0, 10*time.Second)
			if !errors.Is(err, blob.ErrUnavailable) || !strings.Contains(err.Error(), "origin: no copy") {
				return fmt.Errorf("want ErrUnavailable with its cause, got: %w", err)
			}
			return nil
		}, 16 << 10},
		"queries": {putMany, func(e *edge) error {
			e.Status()
			e.Stores()
			e.Has(e.ref)
			e.Lookup("x")
			for range e.Pins() {
				break
			}
			return nil
		}, 8 << 10},
	} {
		t.Run(name, func(t *testing.T) {
			type cost struct {
				allocated       uint64
				dials, received int64
			}
			measure := func(n int) (result cost) {
				inCluster(t, func(t *testing.T, c *cluster) {
					e := c.startEdge(2 * mib)
					test.prepare(e)
					result.allocated = crowd(t, n, func(int) error { return test.call(e) })
					result.dials = e.dials.Load()
					result.received = e.received.Load()
				})
				return result
			}

			one, many := measure(1), measure(callers)
			t.Logf("1 caller: %+v; %d callers: %+v", one, callers, many)
			if many.dials > one.dials+2 || many.received > one.received+1000 {
				t.Error("the callers repeat requests")
			}
			if many.allocated > one.allocated+callers*test.perCaller {
				t.Error("the callers allocate too much")
			}
		})
	}
}

func TestCrowdSharesTransfer(t *testing.T) {
	const chunks = 6
	for name, call := range map[string]func(e *edge, i int) error{
		"late": func(e *edge, i int) error {
			time.Sleep(time.Duration(i) * 300 * time.Millisecond)
			return e.check(0, 3*time.Second)
		},
		"seeking": func(e *edge, i int) error { return e.check(i%3*2*mib, time.Minute) },
		"canceling": func(e *edge, i int) error {
			time.Sleep(time.Duration(i) * 200 * time.Millisecond)
			if i == 1 {
				return e.check(0, 3*time.Second)
			}
			if err := e.check(0, 300*time.Millisecond); !errors.Is(err, context.DeadlineExceeded) {
				return fmt.Errorf("want a timeout, got: %w", err)
			}
			return nil
		},
		"stalling": func(e *edge, i int) error {
			if i < chunks {
				return e.checkRange(e.open(e.ref), 0, i*mib/2)
			}
			time.Sleep(2 * time.Second)
			return e.check(0, 2*time.Second)
		},
		"pinning": func(e *edge, i int) error {
			if i < 2 {
				return e.Pin(e.c.t.Context(), fmt.Sprint(i), e.ref, 1)
			}
			return e.check(0, 3*time.Second)
		},
	} {
		t.Run(name, func(t *testing.T) {
			inCluster(t, func(t *testing.T, c *cluster) {
				e := c.startEdge(chunks * mib)
				crowd(t, 8, func(i int) error { return call(e, i) })
				e.wantReceived(e.ref.Size)
			})
		})
	}
}

func TestCrowdFollowsFill(t *testing.T) {
	for _, lead := range []time.Duration{-time.Second, 0, time.Second} {
		t.Run(lead.String(), func(t *testing.T) {
			inCluster(t, func(t *testing.T, c *cluster) {
				e := c.startEdge(8 * mib)
				crowd(t, 4, func(i int) error {
					if i == 0 {
						time.Sleep(lead)
						return e.origin.Leave(within(t, 5*time.Second))
					}
					time.Sleep(-lead)
					return e.check(0, 5*time.Second)
				})
				e.wantReceived(e.ref.Size + mib)
			})
		})
	}
}

func TestCrowdPassesStalledFill(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		e := c.startEdge(3 * mib)
		var writes atomic.Int64
		stalled := make(chan struct{})
		e.Intercept(func() error { return nil }, func() error {
			if writes.Add(1) == 2 { // the first chunk, which follows the hash list
				close(stalled)
				time.Sleep(20 * time.Second)
			}
			return nil
		})
		crowd(t, 3, func(i int) error {
			if i == 0 {
				return e.origin.Leave(within(t, time.Minute))
			}
			<-stalled
			return e.check(0, 5*time.Second)
		})
	})
}

// The callers cannot dial the only holder, so they retry until its handoff brings the blob.
func TestCrowdDoesNotDelayHandoff(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		e := c.startEdge(3 * mib)
		fixture.Must(t, e.check(2*mib, time.Minute))
		e.crash()
		c.nodeOptions["edge"] = []fixture.Option{fixture.Calls{Silent: []string{"origin"}}.Use}
		e.process = c.start("edge")
		c.awaitStores()

		crowd(t, 4, func(i int) error {
			switch i {
			case 0:
				time.Sleep(15 * time.Second)
				return e.origin.Leave(within(t, 3*time.Second))
			case 1:
				return e.Pin(within(t, time.Minute), "y", e.ref, 1)
			}
			return e.check(0, time.Minute)
		})
	})
}

func TestCrowdBackoffSparesNewReader(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		e := c.startEdge(100)
		e.data = owned(2, 100, "origin", "edge")
		e.ref, _ = storedForm(e.data)
		crowd(t, 2, func(i int) error {
			if i == 0 {
				return e.check(0, time.Minute)
			}
			time.Sleep(10 * time.Second)
			for before := e.dials.Load(); e.dials.Load() == before; {
				time.Sleep(10 * time.Millisecond)
			}
			time.Sleep(200 * time.Millisecond) // the longest backoff has just begun
			e.origin.put("y", e.data, 1)
			return e.check(0, 500*time.Millisecond)
		})
	})
}

func TestCrowdMakesRoomOnce(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		const cached = 8
		e := c.startEdge(smallBlob, maxBytes(cached*smallFile))
		for i := range byte(cached) {
			data := owned(2+i, smallBlob, "origin", "edge")
			e.mustRead(e.origin.put(fmt.Sprint(i), data, 1), data)
		}
		crowd(t, cached, func(int) error { return e.check(0, time.Minute) })
		if got := e.Status().Blobs; got != cached {
			t.Errorf("the store has %d blobs, want %d", got, cached)
		}
	})
}

type panickingWriter struct{}

func (panickingWriter) Write([]byte) (int, error) { panic("cannot log") }

// The first reader finds damage, and panics while it logs that.
func TestCrowdSurvivesPanic(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		e := c.startEdge(100, func(cfg *blob.Config) {
			cfg.Logger = slog.New(slog.NewTextHandler(panickingWriter{}, nil))
		})
		e.mustRead(e.ref, e.data)
		c.flip("edge", e.ref, 0)
		e.DelayReads(time.Second)

		var first sync.WaitGroup
		defer first.Wait()
		first.Go(func() {
			defer func() {
				if recover() == nil {
					t.Error("the first reader has not panicked")
				}
			}()
			_ = e.check(0, time.Minute)
		})
		synctest.Wait()
		fixture.Must(t, e.check(0, 2*time.Second))
	})
}

func TestCrowdStress(t *testing.T) {
	for range 3 {
		inCluster(t, func(t *testing.T, c *cluster) {
			e := c.startEdge(5*mib + 1)
			someTime := func() time.Duration { return time.Duration(rand.N(8)) * 200 * time.Millisecond }
			wander := func() error {
				ctx, cancel := context.WithCancel(t.Context())
				defer cancel()
				time.AfterFunc(someTime(), cancel)
				r, err := e.Get(ctx, e.ref)
				if err == nil {
					defer r.Close()
				}
				for err == nil && ctx.Err() == nil {
					from := rand.N(len(e.data))
					err = e.checkRange(r, from, min(from+mib/4, len(e.data)))
					time.Sleep(someTime())
				}
				if ctx.Err() != nil && errors.Is(err, context.Canceled) {
					return nil
				}
				return err
			}

			crowd(t, 40, func(i int) error {
				time.Sleep(someTime())
				switch i {
				case 0:
					return e.origin.Pin(within(t, time.Minute), "y", e.ref, 2)
				case 1:
					return e.Pin(within(t, time.Minute), "z", e.ref, 1)
				case 2, 3, 4:
					return e.check(0, time.Minute)
				}
				return errors.Join(wander(), wander())
			})
			c.wantHolders(e.data, "edge", "origin")

			// A copy that any caller has left open cannot be deleted.
			fixture.Must(t, e.Unpin(t.Context(), "y"))
			fixture.Eventually(t, time.Minute, "the copy is deleted", func() bool { return e.MakeRoom(t.Context()) == nil })
		})
	}
}

func TestTimeoutNamesSendingStore(t *testing.T) {
	for name, interfere := range map[string]func(*edge){
		"same stream": func(*edge) {},
		"after an outage": func(e *edge) {
			e.origin.crash()
			e.c.start("origin")
		},
	} {
		t.Run(name, func(t *testing.T) {
			inCluster(t, func(t *testing.T, c *cluster) {
				e := c.startEdge(3 * mib)
				c.net.SetBandwidth("edge", 1e6) // 8.4 seconds for each chunk
				r, err := e.Get(within(t, 15*time.Second), e.ref)
				fixture.Must(t, err)
				defer r.Close()
				mustContinue(t, r, e.data[:mib])
				interfere(e)

				_, err = io.ReadAll(r)
				wantError(t, "Read", err, blob.ErrUnavailable, context.DeadlineExceeded)
				if want := "origin: the store has not finished sending"; !strings.Contains(err.Error(), want) {
					t.Errorf("got %q, want an error with %q", err, want)
				}
			})
		})
	}
}

func TestTimeoutWhileMakingRoom(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		e := c.startEdge(smallBlob, maxBytes(smallFile))
		e.mustRead(e.ref, e.data)
		_, err := e.Put(within(t, time.Millisecond), "y", strings.NewReader("y"), 1)
		wantError(t, "Put", err, blob.ErrFull, context.DeadlineExceeded)
	})
}

// The holder of a paused reader has become unreachable, which only a timeout would reveal.
func TestCrowdAvoidsStaleStream(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		e := c.startEdge(4 * mib)
		fixture.Must(t, e.checkRange(e.open(e.ref), 0, mib))
		c.start("spare").mustRead(e.ref, e.data)
		c.net.SetLink("origin", "edge", memnet.Faults{MinDelay: time.Hour, Calls: true})
		time.Sleep(20 * time.Second)
		fixture.Must(t, e.check(0, 6*time.Second))
	})
}

// A new reader does not wait with an earlier one whose holder has gone silent.
func TestCrowdAvoidsStalledFetch(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		e := c.startEdge(4 * mib)
		first := e.open(e.ref)
		fixture.Must(t, e.checkRange(first, 0, mib))
		c.start("spare").mustRead(e.ref, e.data)
		c.net.SetLink("origin", "edge", memnet.Faults{MinDelay: time.Hour, Calls: true})

		crowd(t, 2, func(i int) error {
			if i == 0 {
				return e.checkRange(first, mib, 4*mib)
			}
			time.Sleep(4 * time.Second)
			return e.check(0, 6*time.Second)
		})
	})
}

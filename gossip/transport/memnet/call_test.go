package memnet_test

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/memnet"
)

// call opens a call, and returns both ends after the far one has written "unread".
func call(t *testing.T, from, to *memnet.Endpoint) (near, far net.Conn) {
	t.Helper()
	incoming := make(chan net.Conn, 1)
	to.HandleCalls(func(_ string, conn net.Conn) { incoming <- conn })
	near, err := from.Call(t.Context(), to.Name())
	if err != nil {
		t.Fatal(err)
	}
	far = <-incoming
	if _, err := io.WriteString(far, "unread"); err != nil {
		t.Fatal(err)
	}
	return near, far
}

func wantUnread(t *testing.T, conn net.Conn) {
	t.Helper()
	if got, err := io.ReadAll(conn); string(got) != "unread" || err != nil {
		t.Errorf("ReadAll = %q, %v, want \"unread\"", got, err)
	}
}

func TestPartitionsAndCrashesBreakCalls(t *testing.T) {
	for cause, disturb := range map[string]func(*memnet.Network){
		"partitioned": func(n *memnet.Network) { n.Partition([]string{"b"}) },
		"crashed":     func(n *memnet.Network) { n.Crash("b") },
	} {
		t.Run(cause, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				wantCause := func(what string, err error) {
					t.Helper()
					if err == nil || !strings.Contains(err.Error(), cause) {
						t.Errorf("%s = %v, want an error with %q", what, err, cause)
					}
				}
				n := memnet.New(memnet.Config{})
				nodes := join(t, n, "a", "b", "c")
				a, b, c := nodes[0], nodes[1], nodes[2]
				near, far := call(t, a, b)
				closed, closedFar := call(t, a, b)
				other, otherFar := call(t, a, c)
				_ = closedFar.Close()
				go func() {
					_, err := far.Read(make([]byte, 1))
					wantCause("a pending Read", err)
				}()
				synctest.Wait()

				disturb(n)
				_, err := near.Read(make([]byte, 1))
				wantCause("Read", err)
				_, err = near.Write([]byte("x"))
				wantCause("Write", err)
				_, err = a.Call(t.Context(), "b")
				wantCause("Call", err)

				time.Sleep(time.Second)
				synctest.Wait()
				if _, err := a.Call(t.Context(), "b"); !errors.Is(err, transport.ErrNoPeer) {
					t.Errorf("Call to a failed node = %v, want %v", err, transport.ErrNoPeer)
				}
				wantUnread(t, closed)
				_ = otherFar.Close()
				wantUnread(t, other)
			})
		})
	}
}

// A node that leaves closes its open calls in order, and calls ignore the faults of messages.
func TestLeavingClosesCalls(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		n := memnet.New(memnet.Config{Faults: memnet.Faults{MinDelay: time.Hour, Loss: 1, Streams: true}})
		n.SetBandwidth("b", 1)
		nodes, start := join(t, n, "a", "b"), time.Now()
		near, _ := call(t, nodes[0], nodes[1])
		_ = nodes[1].Close(context.Background())
		n.Partition([]string{"b"})
		wantUnread(t, near)
		if took := time.Since(start); took != 0 {
			t.Errorf("the call took %v, want no time", took)
		}
	})
}

func TestSlowCalls(t *testing.T) {
	const delay, rate = 50 * time.Millisecond, 8_000_000
	content := bytes.Repeat([]byte("0123456789"), 100_000) // takes one second at that rate
	slow := memnet.Faults{MinDelay: delay, Calls: true}
	for name, tt := range map[string]struct {
		faults   memnet.Faults
		rate     int64
		calls    int
		messages int // queued before the calls write
		want     time.Duration
	}{
		"not enabled":     {faults: memnet.Faults{MinDelay: delay}, rate: rate, calls: 1},
		"delay":           {faults: slow, calls: 1, want: delay},
		"bandwidth":       {faults: slow, rate: rate, calls: 1, want: time.Second + delay},
		"three calls":     {faults: slow, rate: rate, calls: 3, want: 3*time.Second + delay},
		"beside messages": {faults: slow, rate: rate, calls: 1, messages: 10, want: 2*time.Second + delay},
	} {
		t.Run(name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				n := memnet.New(memnet.Config{})
				nodes := join(t, n, "a", "b")
				ends := map[net.Conn]net.Conn{}
				for range tt.calls {
					near, far := call(t, nodes[0], nodes[1])
					ends[near] = far
				}
				n.SetFaults(tt.faults) // it applies to open calls too
				n.SetBandwidth("b", tt.rate)
				for range tt.messages {
					if err := nodes[0].Send("b", transport.Stream, content); err != nil {
						t.Fatal(err)
					}
				}

				began := time.Now()
				var transfers sync.WaitGroup
				for near, far := range ends {
					transfers.Go(func() {
						defer near.Close() // before the last bytes have arrived
						if _, err := near.Write(content); err != nil {
							t.Error(err)
						}
					})
					transfers.Go(func() {
						got, err := io.ReadAll(far)
						took := time.Since(began)
						if err != nil || !bytes.Equal(got, content) || (took-tt.want).Abs() > tt.want/50 {
							t.Errorf("ReadAll = %d bytes, %v after %v, want the content after %v", len(got), err, took, tt.want)
						}
					})
				}
				transfers.Wait()
			})
		})
	}
}

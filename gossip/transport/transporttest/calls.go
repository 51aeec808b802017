package transporttest

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net"
	"os"
	"sync"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/testutil"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport"
)

// testCalls checks the transport only if it has calls. Each subtest has its own cluster, in
// which it starts with the nodes a and b.
func testCalls(t *testing.T, newCluster func(t *testing.T) Cluster) {
	for _, test := range []struct {
		name string
		run  func(t *testing.T, s *suite, a, b *caller)
	}{
		{"delivery", testCallDelivery},
		{"errors", testCallErrors},
		{"no handler", testCallWithoutHandler},
		{"deadlines", testCallDeadlines},
		{"close", testCallClose},
		{"concurrent close", testCallConcurrentClose},
		{"leave", testCallLeave},
		{"failure", testCallFailure},
		{"restart", testCallRestart},
		{"close waits for the handler", testCloseWaitsForHandler},
	} {
		t.Run("calls/"+test.name, func(t *testing.T) {
			s := &suite{newCluster(t)}
			n := s.start(t, "a", "b")
			if hasCalls(t, n["a"]) {
				test.run(t, s, newCaller("a", n["a"]), newCaller("b", n["b"]))
			}
		})
	}
}

// hasCalls reports whether a transport supports calls. It calls an unknown member, so no call
// opens.
func hasCalls(t *testing.T, tr transport.Transport) bool {
	_, err := tr.Call(t.Context(), "nobody")
	return !errors.Is(err, errors.ErrUnsupported)
}

// A caller is a node that queues its incoming calls.
type caller struct {
	transport.Transport
	name     string
	incoming chan incomingCall
}

type incomingCall struct {
	from string
	conn net.Conn
}

func newCaller(name string, tr transport.Transport) *caller {
	c := &caller{Transport: tr, name: name, incoming: make(chan incomingCall, 16)}
	c.HandleCalls(func(from string, conn net.Conn) { c.incoming <- incomingCall{from, conn} })
	return c
}

// dial opens a call with a context that ends as soon as the call is open.
func (c *caller) dial(t *testing.T, member string) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(t.Context(), testutil.Timeout)
	defer cancel()
	conn, err := c.Call(ctx, member)
	if err == nil {
		adopt(t, conn)
	}
	return conn, err
}

// connect opens a call, and returns both of its ends.
func (c *caller) connect(t *testing.T, to *caller) (near, far net.Conn) {
	t.Helper()
	near, err := c.dial(t, to.name)
	if err != nil {
		t.Fatalf("%s: Call(%q): %v", c.name, to.name, err)
	}
	return near, to.accept(t, c.name)
}

// connectWhenLive is like connect, but tries again while the other node is wrongly declared failed. A
// quick failure detector does that on a busy machine.
func (c *caller) connectWhenLive(t *testing.T, to *caller) (near, far net.Conn) {
	t.Helper()
	var err error
	testutil.Eventually(t, c.name+" finds "+to.name+" live", func() bool {
		near, err = c.dial(t, to.name)
		return !errors.Is(err, transport.ErrNoPeer)
	})
	if err != nil {
		t.Fatalf("%s: Call(%q): %v", c.name, to.name, err)
	}
	return near, to.accept(t, c.name)
}

// accept returns the next incoming call, which must be from the named node.
func (c *caller) accept(t *testing.T, from string) net.Conn {
	t.Helper()
	select {
	case in := <-c.incoming:
		adopt(t, in.conn)
		if in.from != from {
			t.Errorf("%s received a call from %q, want %q", c.name, in.from, from)
		}
		return in.conn
	case <-time.After(testutil.Timeout):
		t.Fatalf("timed out waiting for %s to receive a call from %s", c.name, from)
	}
	panic("unreachable")
}

// adopt keeps a connection from blocking forever, and closes it when the test ends.
func adopt(t *testing.T, conn net.Conn) {
	_ = conn.SetDeadline(time.Now().Add(testutil.Timeout)) // the call may have ended already
	t.Cleanup(func() { _ = conn.Close() })
}

// inBackground runs f on its own goroutine, and returns a channel for its result.
func inBackground(f func() error) <-chan error {
	result := make(chan error, 1)
	go func() { result <- f() }()
	return result
}

// startRead starts to read a byte that never comes.
func startRead(conn net.Conn) <-chan error {
	return inBackground(func() error {
		_, err := conn.Read(make([]byte, 1))
		return err
	})
}

// flood writes until a write fails.
func flood(conn net.Conn) error {
	for data := pattern(64 << 10); ; {
		if _, err := conn.Write(data); err != nil {
			return err
		}
	}
}

func write(t *testing.T, conn net.Conn, data []byte) {
	t.Helper()
	if n, err := conn.Write(data); n != len(data) || err != nil {
		t.Fatalf("Write of %d bytes = %d, %v", len(data), n, err)
	}
}

// wantRest checks that a connection yields the given bytes, followed by io.EOF.
func wantRest(t *testing.T, conn net.Conn, want []byte) {
	t.Helper()
	if got, err := io.ReadAll(conn); err != nil || !bytes.Equal(got, want) {
		t.Fatalf("read %d bytes with the error %v, want the %d bytes that were written and io.EOF", len(got), err, len(want))
	}
}

// wantEnded checks that an operation failed because its call had ended.
func wantEnded(t *testing.T, what string, err error) {
	t.Helper()
	if err == nil || errors.Is(err, os.ErrDeadlineExceeded) {
		t.Errorf("%s = %v, want an error because the call has ended", what, err)
	}
}

// testCallDelivery keeps several calls open, and half-closes each end of them in turn.
func testCallDelivery(t *testing.T, _ *suite, a, b *caller) {
	var calls [][2]net.Conn
	for _, pair := range [][2]*caller{{a, b}, {b, a}, {a, b}} {
		near, far := pair[0].connect(t, pair[1])
		calls = append(calls, [2]net.Conn{near, far})
	}
	calls[2][0], calls[2][1] = calls[2][1], calls[2][0] // the end that was called writes first
	for i, ends := range calls {
		for from, conn := range ends {
			half, ok := conn.(interface{ CloseWrite() error })
			if !ok {
				t.Fatalf("%T has no CloseWrite method", conn)
			}
			data := pattern(1<<20 + 2*i + from)
			written := inBackground(func() error {
				_, err := conn.Write(data)
				return errors.Join(err, half.CloseWrite())
			})
			wantRest(t, ends[1-from], data)
			if err := <-written; err != nil {
				t.Fatalf("Write and CloseWrite: %v", err)
			}
		}
	}
}

func testCallErrors(t *testing.T, _ *suite, a, _ *caller) {
	for _, to := range []string{"nobody", "", "a"} {
		if _, err := a.dial(t, to); !errors.Is(err, transport.ErrNoPeer) {
			t.Errorf("a: Call(%q) = %v, want %v", to, err, transport.ErrNoPeer)
		}
	}
	if _, err := a.Call(canceled(), "b"); !errors.Is(err, context.Canceled) {
		t.Errorf("Call with a canceled context = %v, want %v", err, context.Canceled)
	}
	_ = a.Close(canceled())
	if _, err := a.dial(t, "b"); !errors.Is(err, transport.ErrClosed) {
		t.Errorf("Call after Close = %v, want %v", err, transport.ErrClosed)
	}
}

func testCallWithoutHandler(t *testing.T, s *suite, a, _ *caller) {
	s.open(t, "c")
	await(t, a, "a", "c", transport.Alive)
	conn, err := a.dial(t, "c")
	if err == nil { // the call may also be closed before it is open
		err = <-startRead(conn)
	}
	wantEnded(t, "a call to a node without a handler", err)
}

// testCallDeadlines also checks that a call whose reader has stalled holds up nothing else.
func testCallDeadlines(t *testing.T, _ *suite, a, b *caller) {
	near, far := a.connect(t, b)
	setDeadline := func(set func(time.Time) error, after time.Duration) {
		t.Helper()
		if err := set(time.Now().Add(after)); err != nil {
			t.Fatalf("setting a deadline: %v", err)
		}
	}
	// Package net/http interrupts a read in this way, and then goes on with the connection.
	for _, after := range []time.Duration{-time.Hour, time.Millisecond} {
		read := startRead(near)
		setDeadline(near.SetReadDeadline, after)
		if err := <-read; !errors.Is(err, os.ErrDeadlineExceeded) {
			t.Fatalf("Read with a deadline in %v = %v, want %v", after, err, os.ErrDeadlineExceeded)
		}
		setDeadline(near.SetReadDeadline, testutil.Timeout)
		write(t, far, []byte("x"))
		if err := <-startRead(near); err != nil {
			t.Fatalf("Read after the deadline was extended: %v", err)
		}
	}

	setDeadline(near.SetWriteDeadline, resendInterval)
	if err := flood(near); !errors.Is(err, os.ErrDeadlineExceeded) {
		t.Fatalf("Write to a peer that does not read = %v, want %v", err, os.ErrDeadlineExceeded)
	}
	deliver(t, a, b, "b", transport.Stream, []byte("past the call"))
	deliver(t, a, b, "b", transport.Datagram, []byte("past the call"))
	second, secondFar := a.connect(t, b)
	write(t, second, []byte("x"))
	if err := <-startRead(secondFar); err != nil {
		t.Fatalf("Read from a second call: %v", err)
	}
}

func testCallClose(t *testing.T, _ *suite, a, b *caller) {
	near, far := a.connect(t, b)
	read := startRead(near)
	write(t, near, []byte("last words"))
	if err := near.Close(); err != nil {
		t.Errorf("Close of a call: %v", err)
	}
	wantEnded(t, "a pending Read", <-read)
	wantEnded(t, "Write after Close", flood(near))
	wantRest(t, far, []byte("last words"))
	wantEnded(t, "Write after the other end's Close", flood(far))
}

// testCallConcurrentClose closes a call from several goroutines while others use it. The other end is
// stalled in the first round, and busy in the second.
func testCallConcurrentClose(t *testing.T, _ *suite, a, b *caller) {
	drain := func(conn net.Conn) error {
		_, err := io.Copy(io.Discard, conn)
		return err
	}
	for _, busy := range []bool{false, true} {
		near, far := a.connect(t, b)
		half, ok := near.(interface{ CloseWrite() error })
		if !ok {
			t.Fatalf("%T has no CloseWrite method", near)
		}
		var users, peers sync.WaitGroup
		for range 2 {
			users.Go(func() { wantEnded(t, "Read during Close", drain(near)) })
			users.Go(func() { wantEnded(t, "Write during Close", flood(near)) })
		}
		if busy {
			peers.Go(func() { _ = flood(far) })
		}
		if _, err := io.CopyN(io.Discard, far, 1<<20); err != nil {
			t.Errorf("Read before Close: %v", err)
		}
		if busy {
			peers.Go(func() { _ = drain(far) })
			users.Go(func() { _ = half.CloseWrite() })
		}
		for range 3 {
			users.Go(func() { _ = near.Close() })
		}
		users.Wait()
		wantEnded(t, "Read after Close", drain(near))
		wantEnded(t, "CloseWrite after Close", half.CloseWrite())
		_ = far.Close()
		peers.Wait()
	}
}

// testCallLeave reads the bytes of a closed call only after their writer has left.
func testCallLeave(t *testing.T, _ *suite, a, b *caller) {
	outgoing, outgoingFar := a.connect(t, b)
	incomingFar, incoming := b.connect(t, a)
	open, openFar := a.connect(t, b)
	for _, conn := range []net.Conn{outgoingFar, incomingFar} {
		write(t, conn, pattern(8<<10))
		_ = conn.Close()
	}
	ctx, cancel := context.WithTimeout(t.Context(), testutil.Timeout)
	defer cancel()
	if err := b.Close(ctx); err != nil {
		t.Fatalf("Close: %v", err)
	}
	await(t, a, "a", "b", transport.Left)
	wantRest(t, outgoing, pattern(8<<10))
	wantRest(t, incoming, pattern(8<<10))
	wantEnded(t, "Read from a node that left", <-startRead(open))
	wantEnded(t, "Read on a node that left", <-startRead(openFar))
	if _, err := a.dial(t, "b"); !errors.Is(err, transport.ErrNoPeer) {
		t.Errorf("Call to a node that left = %v, want %v", err, transport.ErrNoPeer)
	}
}

func testCallFailure(t *testing.T, _ *suite, a, b *caller) {
	outgoing, outgoingFar := a.connectWhenLive(t, b)
	incomingFar, incoming := b.connectWhenLive(t, a)
	pending := map[string]<-chan error{
		"Read from a node that crashed": startRead(outgoing),
		"Read on a node that crashed":   startRead(outgoingFar),
		"Write to a node that crashed":  inBackground(func() error { return flood(incoming) }),
		"Write on a node that crashed":  inBackground(func() error { return flood(incomingFar) }),
	}
	_ = b.Close(canceled())
	await(t, a, "a", "b", transport.Failed)
	for what, result := range pending {
		wantEnded(t, what, <-result)
	}
	if _, err := a.dial(t, "b"); !errors.Is(err, transport.ErrNoPeer) {
		t.Errorf("Call to a node that failed = %v, want %v", err, transport.ErrNoPeer)
	}
}

// testCallRestart restarts b without waiting for a to declare it failed.
func testCallRestart(t *testing.T, s *suite, a, b *caller) {
	old, _ := a.connect(t, b)
	_ = b.Close(canceled())
	b = newCaller("b", s.open(t, "b"))
	await(t, b, "b", "a", transport.Alive)
	wantEnded(t, "Read from the earlier process", <-startRead(old))

	// Until a learns of the new process, it may refuse or end calls with b.
	for _, pair := range [][2]*caller{{a, b}, {b, a}} {
		testutil.Eventually(t, pair[0].name+" calls "+pair[1].name+" after the restart", func() error {
			conn, err := pair[0].dial(t, pair[1].name)
			if err != nil {
				return err
			}
			defer func() { _ = conn.Close() }()
			for read := startRead(conn); ; {
				select {
				case in := <-pair[1].incoming:
					_, _ = in.conn.Write([]byte("x")) // the read shows whether it worked
					_ = in.conn.Close()
				case err := <-read:
					return err
				}
			}
		})
	}
}

func testCloseWaitsForHandler(t *testing.T, s *suite, a, _ *caller) {
	c := s.open(t, "c")
	ended, closed := make(chan error, 1), make(chan struct{})
	c.HandleCalls(func(_ string, conn net.Conn) {
		defer func() { _ = conn.Close() }()
		_ = conn.SetDeadline(time.Now().Add(testutil.Timeout))
		_, _ = conn.Write([]byte("x"))
		err := <-startRead(conn)
		select {
		case <-closed:
			t.Error("Close returned before the function passed to HandleCalls")
		case <-time.After(resendInterval):
		}
		ended <- err
	})
	await(t, a, "a", "c", transport.Alive)
	await(t, c, "c", "a", transport.Alive)
	conn, err := a.dial(t, "c")
	if err == nil {
		err = <-startRead(conn)
	}
	if err != nil {
		t.Fatalf("a call to c: %v", err)
	}
	_ = c.Close(canceled())
	close(closed)
	wantEnded(t, "the handler's Read", <-ended)
}

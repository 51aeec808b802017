//go:build long || race

package virtual

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/gossiptest"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/memnet"
)

// A bubble fails if any of its goroutines outlives the test, so all of these tests check for leaks.

// callBacklog is the number of calls that wait for a listener's Accept.
const callBacklog = 128

// testCalls runs f in a cluster of a and b. Node a calls b in one subtest, and itself in the other.
func testCalls(t *testing.T, cfg gossip.Config, f func(t *testing.T, a, callee *gossip.Node, member string)) {
	for name, member := range map[string]string{"peer": "b", "self": "a"} {
		t.Run(name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				c := gossiptest.StartWith(t, func(string) gossip.Config { return cfg }, "a", "b")
				f(t, c.Node("a"), c.Node(member), member)
			})
		})
	}
}

func mustListen(t *testing.T, n *gossip.Node, service string) net.Listener {
	t.Helper()
	l, err := n.Listen(service)
	fixture.Must(t, err)
	return l
}

// mustDial opens a call to a listener, which has yet to accept it.
func mustDial(t *testing.T, n *gossip.Node, member, service string) net.Conn {
	t.Helper()
	conn, err := n.Dial(t.Context(), member, service)
	fixture.Must(t, err)
	return conn
}

// openCall opens a call to a listener for the service "api", and returns both ends.
func openCall(t *testing.T, n *gossip.Node, l net.Listener) (near, far net.Conn) {
	t.Helper()
	near = mustDial(t, n, l.Addr().String(), "api")
	far, err := l.Accept()
	fixture.Must(t, err)
	return near, far
}

// wantDialError checks that Dial fails with exactly the wanted ones of its documented errors.
func wantDialError(ctx context.Context, t *testing.T, n *gossip.Node, member, service string, want ...error) {
	t.Helper()
	conn, err := n.Dial(ctx, member, service)
	if conn != nil || err == nil {
		t.Errorf("Dial(%q, %q) = %v, %v, want the errors %v", member, service, conn, err, want)
		return
	}
	for _, e := range []error{
		gossip.ErrNoService, gossip.ErrTooManyCalls, gossip.ErrUnreachable, gossip.ErrUnknownNode, gossip.ErrClosed,
		errors.ErrUnsupported, context.Canceled, context.DeadlineExceeded,
	} {
		if got := errors.Is(err, e); got != errors.Is(errors.Join(want...), e) {
			t.Errorf("Dial(%q, %q) = %q; wraps %q: %t, want %t", member, service, err, e, got, !got)
		}
	}
}

// wantCarries checks that a call carries bytes in both directions.
func wantCarries(t *testing.T, near, far net.Conn) {
	t.Helper()
	for _, ends := range [][2]net.Conn{{near, far}, {far, near}} {
		_, err := io.WriteString(ends[0], "ping")
		fixture.Must(t, err)
		got := make([]byte, 4)
		if _, err := io.ReadFull(ends[1], got); err != nil || string(got) != "ping" {
			t.Fatalf("read %q, %v, want \"ping\"", got, err)
		}
	}
}

// wantCallEnded checks that reads and writes fail without waiting.
func wantCallEnded(t *testing.T, ends ...net.Conn) {
	t.Helper()
	for _, conn := range ends {
		_ = conn.SetDeadline(time.Now().Add(time.Second)) // fails on some calls that have ended
		start := time.Now()
		_, readErr := conn.Read(make([]byte, 1))
		_, writeErr := conn.Write([]byte("x"))
		if took := time.Since(start); readErr == nil || writeErr == nil || took > 0 {
			t.Errorf("on %s, Read = %v and Write = %v after %v, want both to fail at once", conn.LocalAddr(), readErr, writeErr, took)
		}
	}
}

func wantOpenCalls(t *testing.T, n *gossip.Node, incoming, outgoing int) {
	t.Helper()
	synctest.Wait()
	if s := n.Status(); s.Calls.Incoming != incoming || s.Calls.Outgoing != outgoing {
		t.Errorf("%s has the calls %+v, want %d incoming and %d outgoing", s.Self.Node, s.Calls, incoming, outgoing)
	}
}

func TestHTTPOverCalls(t *testing.T) {
	for proto, enable := range map[string]func(*http.Protocols, bool){
		"HTTP/1.1": (*http.Protocols).SetHTTP1,
		"HTTP/2.0": (*http.Protocols).SetUnencryptedHTTP2,
	} {
		t.Run(proto, func(t *testing.T) {
			testCalls(t, gossip.Config{}, func(t *testing.T, a, callee *gossip.Node, member string) {
				protocols := new(http.Protocols)
				enable(protocols, true)
				server := &http.Server{Protocols: protocols, Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
					body, _ := io.ReadAll(r.Body) // the client checks the echo
					time.Sleep(time.Minute)       // outlasts every timeout of the opening
					_, _ = fmt.Fprintf(w, "%s from %s: %s", r.Proto, r.RemoteAddr, body)
				})}
				served, l := make(chan error), mustListen(t, callee, "api")
				go func() { served <- server.Serve(l) }()
				client := &http.Client{Transport: &http.Transport{
					Protocols: protocols,
					DialContext: func(ctx context.Context, _, addr string) (net.Conn, error) {
						host, _, _ := net.SplitHostPort(addr)
						return a.Dial(ctx, host, "api")
					},
				}}
				post := func(body string) {
					resp, err := client.Post("http://"+member, "text/plain", strings.NewReader(body))
					if err != nil {
						t.Error(err)
						return
					}
					defer func() { _ = resp.Body.Close() }()
					want := proto + " from a: " + body
					if got, err := io.ReadAll(resp.Body); err != nil || string(got) != want {
						t.Errorf("the response is %.40q (%d bytes), %v, want %.40q (%d bytes)", got, len(got), err, want, len(want))
					}
				}
				post("small")
				post(strings.Repeat("larger than a call's buffer ", 20_000))
				if got := a.Status().Calls.Dialed; got != 1 {
					t.Errorf("two requests in a row took %d calls, want 1", got)
				}

				// Shutdown lets the requests in progress finish.
				var wg sync.WaitGroup
				for i := range 8 {
					wg.Go(func() { post(fmt.Sprint(i)) })
				}
				synctest.Wait()
				fixture.Must(t, server.Shutdown(t.Context()))
				wg.Wait()
				if err := <-served; !errors.Is(err, http.ErrServerClosed) {
					t.Errorf("Serve = %v, want %v", err, http.ErrServerClosed)
				}
				wantOpenCalls(t, a, 0, 0)
				wantOpenCalls(t, callee, 0, 0)
			})
		})
	}
}

func TestCallIsAConnection(t *testing.T) {
	testCalls(t, gossip.Config{}, func(t *testing.T, a, callee *gossip.Node, member string) {
		near, far := openCall(t, a, mustListen(t, callee, "api"))
		got := fmt.Sprintf("%s %s %s %s", near.LocalAddr(), near.RemoteAddr(), far.LocalAddr(), far.RemoteAddr())
		if want := fmt.Sprintf("a %s %[1]s a", member); got != want {
			t.Errorf("the local and remote addresses of both ends are %q, want %q", got, want)
		}
		time.Sleep(time.Minute) // an idle call stays open
		wantCarries(t, near, far)
		for _, ends := range [][2]net.Conn{{near, far}, {far, near}} {
			_, err := io.WriteString(ends[0], "all")
			fixture.Must(t, errors.Join(err, ends[0].(interface{ CloseWrite() error }).CloseWrite()))
			if got, err := io.ReadAll(ends[1]); string(got) != "all" || err != nil {
				t.Errorf("ReadAll after CloseWrite = %q, %v, want \"all\"", got, err)
			}
		}
	})
}

func TestServiceNames(t *testing.T) {
	testCalls(t, gossip.Config{}, func(t *testing.T, a, callee *gossip.Node, member string) {
		for _, service := range []string{"x", "\x00/ ü", strings.Repeat("x", 128)} {
			wantDialError(t.Context(), t, a, member, service, gossip.ErrNoService)
			mustListen(t, callee, service)
			mustDial(t, a, member, service)
			if _, err := callee.Listen(service); !errors.Is(err, gossip.ErrListening) {
				t.Errorf("a second Listen(%q) = %v, want %v", service, err, gossip.ErrListening)
			}
		}
		for _, service := range []string{"", strings.Repeat("x", 129), strings.Repeat("x", 257)} {
			_, listenErr := callee.Listen(service)
			_, dialErr := a.Dial(t.Context(), member, service)
			for _, err := range []error{listenErr, dialErr} {
				if err == nil || !strings.Contains(err.Error(), "1 to 128 bytes") {
					t.Errorf("a service name of %d bytes gives %v, want an error that names the limit", len(service), err)
				}
			}
		}
	})
}

func TestDialUnknownMember(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		a := gossiptest.Start(t, "a").Node("a")
		for _, member := range []string{"nobody", ""} {
			wantDialError(t.Context(), t, a, member, "api", gossip.ErrUnreachable, gossip.ErrUnknownNode)
		}
	})
}

// amongPeersWithoutCalls is a transport whose peers have no calls.
type amongPeersWithoutCalls struct{ *memnet.Endpoint }

func (amongPeersWithoutCalls) Call(context.Context, string) (net.Conn, error) {
	return nil, fmt.Errorf("the member accepts no calls: %w", errors.ErrUnsupported)
}

func TestCallsAreUnsupported(t *testing.T) {
	for name, wrap := range map[string]func(*memnet.Endpoint) transport.Transport{
		"by the transport": func(e *memnet.Endpoint) transport.Transport { return newSmallTransport(e) },
		"by the member":    func(e *memnet.Endpoint) transport.Transport { return amongPeersWithoutCalls{e} },
	} {
		t.Run(name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				c := gossiptest.Start(t, "b")
				mustListen(t, c.Node("b"), "api")
				endpoint, err := c.Network.Join("a")
				fixture.Must(t, err)
				a, err := gossip.Start(t.Context(), gossip.Config{Name: "a", Transport: wrap(endpoint)})
				fixture.Must(t, err)
				defer func() { _ = a.Close() }()
				wantDialError(t.Context(), t, a, "b", "api", errors.ErrUnsupported)
				near, far := openCall(t, a, mustListen(t, a, "api")) // a node can always call itself
				wantCarries(t, near, far)
			})
		})
	}
}

func TestDialGivesUpOnSilentMember(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := gossiptest.Start(t, "a")
		silent, err := c.Network.Join("b")
		fixture.Must(t, err)
		defer c.Network.Crash("b")
		silent.HandleCalls(func(_ string, conn net.Conn) { _, _ = io.Copy(io.Discard, conn) })
		wantDialError(t.Context(), t, c.Node("a"), "b", "api", gossip.ErrUnreachable)
	})
}

func TestMaxCalls(t *testing.T) {
	testCalls(t, gossip.Config{MaxCalls: 2}, func(t *testing.T, a, callee *gossip.Node, member string) {
		l := mustListen(t, callee, "api")
		mustListen(t, callee, "other")
		keptNear, keptFar := openCall(t, a, l)
		for range 3 {
			near, far := openCall(t, a, l)
			wantDialError(t.Context(), t, a, member, "api", gossip.ErrTooManyCalls)
			wantDialError(t.Context(), t, a, member, "other", gossip.ErrTooManyCalls)
			wantDialError(t.Context(), t, a, member, "missing", gossip.ErrNoService)
			wantCarries(t, keptNear, keptFar)
			fixture.Must(t, errors.Join(near.Close(), far.Close()))
			_ = far.Close() // frees no second slot
		}
	})
}

func TestMaxCallsWithConcurrentCallers(t *testing.T) {
	const limit = 5
	testCalls(t, gossip.Config{MaxCalls: limit}, func(t *testing.T, a, callee *gossip.Node, member string) {
		for range 2 { // closing the listener frees the slots of its backlog
			l, opened := mustListen(t, callee, "api"), make(chan net.Conn, 10*limit)
			var wg sync.WaitGroup
			for range cap(opened) {
				wg.Go(func() {
					if conn, err := a.Dial(t.Context(), member, "api"); err == nil {
						opened <- conn
					} else if !errors.Is(err, gossip.ErrTooManyCalls) {
						t.Errorf("Dial = %v, want nil or %v", err, gossip.ErrTooManyCalls)
					}
				})
			}
			if wg.Wait(); len(opened) != limit {
				t.Errorf("%d calls were opened, want %d", len(opened), limit)
			}
			fixture.Must(t, l.Close())
			synctest.Wait()
		}
	})
}

// fillBacklog starts a listener for the service "stuck", at which the next caller has to wait.
func fillBacklog(t *testing.T, from, callee *gossip.Node) net.Listener {
	t.Helper()
	l := mustListen(t, callee, "stuck")
	for range callBacklog {
		mustDial(t, from, l.Addr().String(), "stuck")
	}
	return l
}

func TestStuckListenerHoldsUpNoOtherService(t *testing.T) {
	testCalls(t, gossip.Config{MaxCalls: callBacklog + 2}, func(t *testing.T, a, callee *gossip.Node, member string) {
		stuck := fillBacklog(t, a, callee)
		var wg sync.WaitGroup
		for range 20 {
			wg.Go(func() { wantDialError(t.Context(), t, a, member, "stuck", gossip.ErrTooManyCalls) })
		}
		synctest.Wait()
		start := time.Now()
		near, far := openCall(t, a, mustListen(t, callee, "api"))
		wantCarries(t, near, far)
		if took := time.Since(start); took > 0 {
			t.Errorf("a call to another service took %v, want no time", took)
		}
		wg.Wait()

		// A caller that waits gets through once the listener accepts a call.
		time.AfterFunc(time.Second, func() { _, _ = stuck.Accept() })
		mustDial(t, a, member, "stuck")
	})
}

func TestDialContext(t *testing.T) {
	testCalls(t, gossip.Config{}, func(t *testing.T, a, callee *gossip.Node, member string) {
		l := mustListen(t, callee, "api")
		wantDialError(canceled(), t, a, member, "api", context.Canceled)
		wantOpenCalls(t, callee, 0, 0)

		// The context limits only the opening.
		near, err := a.Dial(within(t, time.Second), member, "api")
		fixture.Must(t, err)
		far, err := l.Accept()
		fixture.Must(t, err)
		time.Sleep(time.Minute)
		wantCarries(t, near, far)

		stuck, start := fillBacklog(t, a, callee), time.Now()
		wantDialError(within(t, time.Second), t, a, member, "stuck", gossip.ErrUnreachable, context.DeadlineExceeded)
		ctx, cancel := context.WithCancel(t.Context())
		time.AfterFunc(time.Second, cancel)
		wantDialError(ctx, t, a, member, "stuck", gossip.ErrUnreachable, context.Canceled)
		if took := time.Since(start); took != 2*time.Second {
			t.Errorf("two calls of Dial took %v, want 1s each", took)
		}

		// The service never sees the two calls that were given up.
		for range callBacklog {
			conn, err := stuck.Accept()
			fixture.Must(t, err)
			fixture.Must(t, conn.Close())
		}
		time.AfterFunc(time.Minute, func() { _ = stuck.Close() })
		if _, err := stuck.Accept(); err == nil {
			t.Error("Accept returned a call whose Dial had failed")
		}
	})
}

func TestCloseListener(t *testing.T) {
	testCalls(t, gossip.Config{}, func(t *testing.T, a, callee *gossip.Node, member string) {
		l := mustListen(t, callee, "api")
		near, far := openCall(t, a, l)
		waiting := mustDial(t, a, member, "api")
		fixture.Must(t, l.Close())
		synctest.Wait()
		wantCarries(t, near, far)
		wantCallEnded(t, waiting)
		wantDialError(t.Context(), t, a, member, "api", gossip.ErrNoService)

		// The name is free, and closing the old listener again does not affect the new one.
		next := mustListen(t, callee, "api")
		_ = l.Close()
		openCall(t, a, next)
		time.AfterFunc(time.Second, func() { _ = next.Close() })
		for _, l := range []net.Listener{l, next} {
			if _, err := l.Accept(); !errors.Is(err, net.ErrClosed) {
				t.Errorf("Accept = %v, want %v", err, net.ErrClosed)
			}
		}

		stuck := fillBacklog(t, a, callee)
		time.AfterFunc(time.Second, func() { _ = stuck.Close() })
		wantDialError(t.Context(), t, a, member, "stuck", gossip.ErrNoService)
	})
}

// nodeStops holds the ways in which a test can stop node b.
var nodeStops = map[string]func(*testing.T, *gossiptest.Cluster){
	"Close": func(t *testing.T, c *gossiptest.Cluster) { fixture.Must(t, c.Node("b").Close()) },
	"Leave": func(t *testing.T, c *gossiptest.Cluster) { fixture.Must(t, c.Node("b").Leave(t.Context())) },
	"Crash": func(_ *testing.T, c *gossiptest.Cluster) { c.Network.Crash("b") },
}

func TestCallsEndWithTheirNode(t *testing.T) {
	for how, stop := range nodeStops {
		t.Run(how, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				c := gossiptest.Start(t, "a", "b")
				a, b := c.Node("a"), c.Node("b")
				atA, atB := mustListen(t, a, "api"), mustListen(t, b, "api")
				toB, fromA := openCall(t, a, atB)
				toA, fromB := openCall(t, b, atA)
				toSelf, fromSelf := openCall(t, b, atB)
				answered, answering := openCall(t, a, atB)
				_, err := io.WriteString(answering, "last words")
				fixture.Must(t, errors.Join(err, answering.Close()))

				// Each of these blocks until b stops.
				var wg sync.WaitGroup
				fillBacklog(t, b, a)
				fillBacklog(t, a, b)
				wg.Go(func() { wantDialError(t.Context(), t, b, "b", "stuck", gossip.ErrClosed) })
				wg.Go(func() {
					_, err := b.Dial(t.Context(), "a", "stuck")
					brokeFirst := how == "Crash" && errors.Is(err, gossip.ErrUnreachable) // before b noticed the crash
					if !errors.Is(err, gossip.ErrClosed) && !brokeFirst {
						t.Errorf("Dial on a node that stops = %v, want %v", err, gossip.ErrClosed)
					}
				})
				wg.Go(func() {
					if _, err := a.Dial(t.Context(), "b", "stuck"); !errors.Is(err, gossip.ErrUnreachable) && !errors.Is(err, gossip.ErrNoService) {
						t.Errorf("Dial to a node that stops = %v, want %v or %v", err, gossip.ErrUnreachable, gossip.ErrNoService)
					}
				})
				wg.Go(func() {
					if _, err := atB.Accept(); !errors.Is(err, net.ErrClosed) {
						t.Errorf("Accept = %v, want %v", err, net.ErrClosed)
					}
				})
				synctest.Wait()
				start := time.Now()
				stop(t, c)
				if wg.Wait(); time.Since(start) >= time.Second {
					t.Errorf("stopping took %v, want no wait for calls", time.Since(start))
				}
				synctest.Wait()

				wantCallEnded(t, toB, fromA, toA, fromB, toSelf, fromSelf)
				if _, err := b.Listen("new"); !errors.Is(err, gossip.ErrClosed) {
					t.Errorf("Listen = %v, want %v", err, gossip.ErrClosed)
				}
				for _, member := range []string{"a", "b", "nobody"} {
					wantDialError(t.Context(), t, b, member, "api", gossip.ErrClosed)
				}
				wantDialError(t.Context(), t, a, "b", "api", gossip.ErrUnreachable)
				c.Agree()
				wantDialError(t.Context(), t, a, "b", "api", gossip.ErrUnreachable)
				if got, err := io.ReadAll(answered); string(got) != "last words" || err != nil {
					t.Errorf("ReadAll of a call that b closed = %q, %v, want \"last words\"", got, err)
				}

				// Services and calls belong to one process.
				b = c.Join("b")
				wantDialError(t.Context(), t, a, "b", "api", gossip.ErrNoService)
				near, far := openCall(t, a, mustListen(t, b, "api"))
				wantCarries(t, near, far)
				near, far = openCall(t, b, atA)
				wantCarries(t, near, far)
				wantCallEnded(t, toB, fromB)
			})
		})
	}
}

// A node serves calls for as long as Leave hands off its state.
func TestCallsWhileLeaving(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		network := memnet.New(memnet.Config{})
		a, b := fixture.Start(t, network, "a"), fixture.Start(t, network, "b")
		l := mustListen(t, b.Node, "api")
		fixture.Must(t, b.Synced(t.Context()))
		network.SetFaults(memnet.Faults{MinDelay: 200 * time.Millisecond})
		b.Set(t, "k", "v")
		left := make(chan error)
		go func() { left <- b.Leave(t.Context()) }()
		synctest.Wait()
		near, far := openCall(t, a.Node, l)
		wantCarries(t, near, far)
		fixture.Must(t, <-left)
		wantCallEnded(t, near, far)
	})
}

func TestCallsAcrossPartition(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := gossiptest.Start(t, "a", "b", "c")
		a, l := c.Node("a"), mustListen(t, c.Node("b"), "api")
		cutNear, cutFar := openCall(t, a, l)
		keptNear, keptFar := openCall(t, c.Node("c"), l)
		c.Partition([]string{"a"})
		wantCallEnded(t, cutNear, cutFar)
		wantDialError(t.Context(), t, a, "b", "api", gossip.ErrUnreachable)
		c.Agree()
		if _, err := a.Dial(t.Context(), "b", "api"); !errors.Is(err, gossip.ErrUnreachable) || !strings.Contains(err.Error(), "has failed") {
			t.Errorf("Dial = %v, want %v because b has failed", err, gossip.ErrUnreachable)
		}
		wantCarries(t, keptNear, keptFar)

		c.Heal()
		near, far := openCall(t, a, l)
		wantCarries(t, near, far)
		wantCallEnded(t, cutNear, cutFar)
	})
}

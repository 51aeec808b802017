//go:build long || race

package network

import (
	"bytes"
	"context"
	"crypto/rand"
	"crypto/tls"
	"io"
	"net"
	"net/http"
	"slices"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/testutil"
)

// A route is a listener and a way to connect to it.
type route struct {
	listener net.Listener
	dial     func(context.Context) (net.Conn, error)
}

func callRoute(b *testing.B, mode fixture.Option) route {
	from, _, l := startPair(b, mode)
	return route{l, func(ctx context.Context) (net.Conn, error) { return from.Dial(ctx, "b", "api") }}
}

// tlsRoute uses mutual TLS 1.3 with the same kind of certificates and the same record size as a call. It
// resumes sessions, which calls never do, unless the cache is nil.
func tlsRoute(b *testing.B, sessions tls.ClientSessionCache) route {
	server, client := callCA.Config("b"), callCA.Config("a")
	server.ClientAuth, server.ClientCAs, client.ServerName = tls.RequireAndVerifyClientCert, server.RootCAs, "b"
	server.DynamicRecordSizingDisabled = true
	client.DynamicRecordSizingDisabled = true
	client.ClientSessionCache = sessions
	l, err := tls.Listen("tcp", testutil.Loopback()+":0", server)
	fixture.Must(b, err)
	return route{l, func(ctx context.Context) (net.Conn, error) {
		return (&tls.Dialer{Config: client}).DialContext(ctx, "tcp", l.Addr().String())
	}}
}

// tcpRoute uses no encryption.
func tcpRoute(b *testing.B) route {
	l, err := net.Listen("tcp", testutil.Loopback()+":0")
	fixture.Must(b, err)
	return route{l, func(ctx context.Context) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "tcp", l.Addr().String())
	}}
}

// BenchmarkCallHTTP compares an HTTP request over an open call with one over an open TLS connection. It
// alternates between the two, so that both meet the same noise.
func BenchmarkCallHTTP(b *testing.B) {
	for _, size := range []struct {
		name  string
		bytes int
	}{{"100B", 100}, {"1MiB", 1 << 20}} {
		b.Run(size.name, func(b *testing.B) {
			body := make([]byte, size.bytes)
			rand.Read(body)
			var clients [2]*http.Client
			for i, r := range []route{callRoute(b, certified), tlsRoute(b, nil)} {
				serveHTTP(b, r.listener, func(w http.ResponseWriter, _ *http.Request) { _, _ = w.Write(body) })
				clients[i] = httpClient(b, r.dial)
				if !bytes.Equal(httpGet(b, clients[i]), body) {
					b.Fatalf("route %d returned the wrong body", i)
				}
			}
			compare(b, "tls", func(i int) { httpDiscard(b, clients[i], size.bytes) })
		})
	}
}

// httpDiscard makes a request, and checks the size of the response. Collecting the body would add the
// same large cost to both routes, and move their ratio toward 1.
func httpDiscard(b *testing.B, client *http.Client, size int) {
	resp, err := client.Get("http://b/")
	fixture.Must(b, err)
	defer resp.Body.Close()
	if n, err := io.Copy(io.Discard, resp.Body); err != nil || n != int64(size) {
		b.Fatalf("read %d bytes, %v; want %d", n, err, size)
	}
}

// BenchmarkCallDial compares opening and closing a call, in each mode, with a full handshake of mutual
// TLS. The last two cases use the fastest baseline for their mode instead. All wait for the first byte
// from the server.
func BenchmarkCallDial(b *testing.B) {
	full := func(b *testing.B) route { return tlsRoute(b, nil) }
	resumed := func(b *testing.B) route { return tlsRoute(b, tls.NewLRUClientSessionCache(1)) }
	for _, c := range []struct {
		name, mode, protocol string
		baseline             func(*testing.B) route
	}{
		{"plain", "plain", "tls", full},
		{"key", "key", "tls", full},
		{"certificates", "certificates", "tls", full},
		{"plain-vs-tcp", "plain", "tcp", tcpRoute},
		{"certificates-vs-resumed", "certificates", "tls", resumed},
	} {
		b.Run(c.name, func(b *testing.B) {
			routes := []route{callRoute(b, modes[c.mode]), c.baseline(b)}
			for _, r := range routes {
				b.Cleanup(func() { _ = r.listener.Close() })
				go func() {
					for c, err := r.listener.Accept(); err == nil; c, err = r.listener.Accept() {
						_, _ = c.Write([]byte{0}) // the client reports a failure
						_ = c.Close()
					}
				}()
			}
			compare(b, c.protocol, func(i int) {
				c, err := routes[i].dial(b.Context())
				fixture.Must(b, err)
				_, err = c.Read(make([]byte, 1))
				fixture.Must(b, err)
				_ = c.Close() // TLS cannot send its alert if the server has closed first
			})
		})
	}
}

// compare reports the mean times of do(0), which uses a call, and of do(1), which uses the named
// protocol. They take turns going first, because each leaves work behind that slows the next.
func compare(b *testing.B, protocol string, do func(i int)) {
	var took [2]time.Duration
	order := []int{0, 1}
	for b.Loop() {
		slices.Reverse(order)
		for _, i := range order {
			start := time.Now()
			do(i)
			took[i] += time.Since(start)
		}
	}
	b.ReportMetric(0, "ns/op")
	b.ReportMetric(float64(took[0])/float64(b.N), "call-ns/op")
	b.ReportMetric(float64(took[1])/float64(b.N), protocol+"-ns/op")
	b.ReportMetric(float64(took[0])/float64(took[1]), "call/"+protocol)
}

package network

import (
	"context"
	"crypto/tls"
	"net"
	"net/http"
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

// tlsRoute uses mutual TLS 1.3 with the same kind of certificates, and nothing else.
func tlsRoute(b *testing.B) route {
	server, client := callCA.Config("b"), callCA.Config("a")
	server.ClientAuth, server.ClientCAs, client.ServerName = tls.RequireAndVerifyClientCert, server.RootCAs, "b"
	l, err := tls.Listen("tcp", testutil.Loopback()+":0", server)
	fixture.Must(b, err)
	return route{l, func(ctx context.Context) (net.Conn, error) {
		return (&tls.Dialer{Config: client}).DialContext(ctx, "tcp", l.Addr().String())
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
			var clients [2]*http.Client
			for i, r := range []route{callRoute(b, certified), tlsRoute(b)} {
				serveHTTP(b, r.listener, func(w http.ResponseWriter, _ *http.Request) { _, _ = w.Write(body) })
				clients[i] = httpClient(b, r.dial)
				httpGet(b, clients[i])
			}
			compare(b, func(i int) { httpGet(b, clients[i]) })
		})
	}
}

// BenchmarkCallDial compares opening and closing a call, in each mode, with doing so for mutual TLS. Both
// wait for the first byte from the server.
func BenchmarkCallDial(b *testing.B) {
	for _, mode := range []string{"plain", "key", "certificates"} {
		b.Run(mode, func(b *testing.B) {
			routes := []route{callRoute(b, modes[mode]), tlsRoute(b)}
			for _, r := range routes {
				b.Cleanup(func() { _ = r.listener.Close() })
				go func() {
					for c, err := r.listener.Accept(); err == nil; c, err = r.listener.Accept() {
						_, _ = c.Write([]byte{0}) // the client reports a failure
						_ = c.Close()
					}
				}()
			}
			compare(b, func(i int) {
				c, err := routes[i].dial(b.Context())
				fixture.Must(b, err)
				_, err = c.Read(make([]byte, 1))
				fixture.Must(b, err)
				_ = c.Close() // TLS cannot send its alert if the server has closed first
			})
		})
	}
}

// compare reports the times of do(0), which uses a call, and of do(1), which uses TLS.
func compare(b *testing.B, do func(i int)) {
	var took [2]time.Duration
	for b.Loop() {
		for i := range took {
			start := time.Now()
			do(i)
			took[i] += time.Since(start)
		}
	}
	b.ReportMetric(0, "ns/op")
	b.ReportMetric(float64(took[0])/float64(b.N), "call-ns/op")
	b.ReportMetric(float64(took[1])/float64(b.N), "tls-ns/op")
	b.ReportMetric(float64(took[0])/float64(took[1]), "call/tls")
}

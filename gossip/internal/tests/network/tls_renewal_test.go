//go:build long || race

package network

import (
	"bytes"
	"cmp"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"io"
	"log/slog"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/gossiptest"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/testutil"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/swim"
)

// renewSelfSigned replaces the certificate and the key with a self-signed pair.
func (f tlsFixture) renewSelfSigned(name string, usages ...x509.ExtKeyUsage) {
	f.t.Helper()
	public, private, err := ed25519.GenerateKey(nil)
	fixture.Must(f.t, err)
	template := &x509.Certificate{DNSNames: []string{name}, ExtKeyUsage: usages, NotAfter: time.Now().Add(time.Hour)}
	cert, err := x509.CreateCertificate(rand.Reader, template, template, public, private)
	fixture.Must(f.t, err)
	key, err := x509.MarshalPKCS8PrivateKey(private)
	fixture.Must(f.t, err)

	f.write(f.Cert, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: cert}))
	f.write(f.Key, pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key}))
}

// renew replaces the certificate and the key with those of next.
func (f tlsFixture) renew(next tlsFixture) {
	f.t.Helper()
	f.write(f.Cert, f.read(next.Cert))
	f.write(f.Key, f.read(next.Key))
}

// wantConnected checks that new connections work in both directions.
func wantConnected(t *testing.T, a, b *gossip.Node) {
	t.Helper()
	for from, to := range map[*gossip.Node]*gossip.Node{a: b, b: a} {
		if _, err := from.Join(t.Context(), to.Status().Addr); err != nil {
			t.Errorf("Join from %s: %v", from.Status().Self.Node, err)
		}
	}
}

// wantTLSFailure checks that both Reload and the status give the cause.
func wantTLSFailure(t *testing.T, n *gossip.Node, cause string) {
	t.Helper()
	if err := n.Reload(t.Context()); err == nil || !strings.Contains(err.Error(), cause) {
		t.Errorf("Reload = %v, want an error with %q", err, cause)
	}
	got := n.Status().FailedReloads
	if len(got) != 1 || got[0].Source != "tls" || !strings.Contains(got[0].Cause, cause) {
		t.Errorf("FailedReloads = %v, want the source tls with %q", got, cause)
	}
}

// A node keeps its pair if Start would refuse the new one, whether a connection or Reload finds it.
func TestRefusedRenewalChangesNothing(t *testing.T) {
	t.Parallel()
	for cause, tt := range map[string]struct {
		shared, name string
		usages       []x509.ExtKeyUsage
	}{
		"not for node":            {name: "other"},
		"not for the shared name": {shared: sharedName, name: "a"},
		"not valid for clients":   {name: "a", usages: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth}},
		"not valid for servers":   {name: "a", usages: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}},
	} {
		t.Run(cause, func(t *testing.T) {
			t.Parallel()
			files := newTLSFixture(t, callCA, cmp.Or(tt.shared, "a"))
			a := fixture.Listen(t, "a", sharing(files.config(), tt.shared))
			b := fixture.Listen(t, "b", sharing(callCA.Config(cmp.Or(tt.shared, "b")), tt.shared))

			files.renewSelfSigned(tt.name, tt.usages...)
			wantConnected(t, a.Node, b.Node)
			wantTLSFailure(t, a.Node, cause)
			a.Set(t, "k", "v")
			testutil.Eventually(t, "b has the write", b.Has("k", "v"))

			files.renew(newTLSFixture(t, callCA, cmp.Or(tt.shared, "a")))
			if err := a.Reload(t.Context()); err != nil {
				t.Errorf("Reload after a good renewal: %v", err)
			}
		})
	}
}

// A node keeps a working pair if peers would refuse the new one, and so does any other server.
func TestWorseRenewalChangesNothing(t *testing.T) {
	t.Parallel()
	for cause, renewal := range map[string]tls.Certificate{
		"expired at":  callCA.Issue(time.Now().Add(-time.Minute), "a"),
		"not trusted": gossiptest.NewAuthority().Issue(time.Now().Add(time.Hour), "a"),
	} {
		t.Run(cause, func(t *testing.T) {
			t.Parallel()
			files := newTLSFixture(t, callCA, "a")
			server := files.config()
			a := fixture.Listen(t, "a", withTLS(files.config()))
			b := fixture.Listen(t, "b", withTLS(callCA.Config("b")))

			next, err := callCA.Write(t.TempDir(), "a", renewal)
			fixture.Must(t, err)
			files.renew(tlsFixture{next, t})
			wantConnected(t, a.Node, b.Node)
			wantTLSFailure(t, a.Node, cause)

			if err := gossip.ReloadTLS(server); err == nil || !strings.Contains(err.Error(), cause) {
				t.Errorf("ReloadTLS = %v, want an error with %q", err, cause)
			}
			if !servedLeaf(t, server).Equal(server.Certificates[0].Leaf) {
				t.Error("the server has replaced its working certificate")
			}
		})
	}
}

func servedLeaf(t *testing.T, server *tls.Config) *x509.Certificate {
	t.Helper()
	c, err := server.GetConfigForClient(new(tls.ClientHelloInfo))
	fixture.Must(t, err)
	return c.Certificates[0].Leaf
}

// A refused renewal takes effect when it is no longer worse, although its files have not changed.
func TestRefusedRenewalTakesEffectLater(t *testing.T) {
	t.Parallel()
	for event, happen := range map[string]func(files, next tlsFixture, now *time.Time){
		"its CA is added": func(files, next tlsFixture, _ *time.Time) {
			files.write(files.CA, files.read(files.CA), files.read(next.CA))
		},
		"the old CA is replaced":  func(files, next tlsFixture, _ *time.Time) { files.write(files.CA, files.read(next.CA)) },
		"the old one has expired": func(_, _ tlsFixture, now *time.Time) { *now = now.Add(48 * time.Hour) },
	} {
		files, next := newTLSFixture(t, callCA, "a"), newTLSFixture(t, gossiptest.NewAuthority(), "a")
		files.Logger = slog.New(slog.DiscardHandler)
		now := time.Now()
		server := files.config()
		server.Time = func() time.Time { return now }
		files.renew(next)
		if gossip.ReloadTLS(server) == nil {
			t.Errorf("before %s: ReloadTLS = nil, want an error", event)
		}

		happen(files, next, &now)
		fixture.Must(t, gossip.ReloadTLS(server))
		if !servedLeaf(t, server).Equal(next.config().Certificates[0].Leaf) {
			t.Errorf("after %s, the server still has its previous certificate", event)
		}
	}
}

// A server whose CA file is only for its clients takes a certificate from any CA, but only a valid
// one.
func TestRenewalWithSeparateClientCA(t *testing.T) {
	t.Parallel()
	files := newTLSFixture(t, callCA, "a")
	files.renewSelfSigned("a")
	files.Logger = slog.New(slog.DiscardHandler)
	server := files.config()

	files.renewSelfSigned("a")
	fixture.Must(t, gossip.ReloadTLS(server))

	server.Time = func() time.Time { return time.Now().Add(-2 * time.Hour) }
	files.renew(newTLSFixture(t, callCA, "a"))
	if err := gossip.ReloadTLS(server); err == nil || !strings.Contains(err.Error(), "not valid before") {
		t.Errorf("ReloadTLS = %v, want a refusal of the certificate that is not yet valid", err)
	}
}

// The pair that stays is the latest good one, and the CAs still follow their file.
func TestRefusedRenewalKeepsLatestPair(t *testing.T) {
	t.Parallel()
	nextCA := gossiptest.NewAuthority()
	files, next := newTLSFixture(t, callCA, "a"), newTLSFixture(t, nextCA, "a")
	tr, err := swim.Start(t.Context(), swim.Config{Name: "a", Bind: "127.0.0.1:0", TLS: files.config()})
	fixture.Must(t, err)
	a, err := gossip.Start(t.Context(), gossip.Config{Name: "a", Transport: tr})
	fixture.Must(t, err)
	t.Cleanup(func() { a.Close() })
	b := fixture.Listen(t, "b", withTLS(nextCA.Config("b")))

	files.write(files.CA, files.read(files.CA), files.read(next.CA))
	files.renew(next)
	fixture.Must(t, a.Reload(t.Context()))
	files.renewSelfSigned("other")
	files.write(files.CA, files.read(next.CA))

	wantTLSFailure(t, a, "not for node")
	wantConnected(t, a, b.Node)
}

// A renewal that one node refuses still reaches the other users of its configuration.
func TestRenewalForAnotherUser(t *testing.T) {
	t.Parallel()
	files, next := newTLSFixture(t, callCA, "old"), newTLSFixture(t, callCA, "new")
	shared := files.config()
	old := fixture.Listen(t, "old", withTLS(shared))

	files.renew(next)
	renamed := fixture.Listen(t, "new", withTLS(shared))
	wantConnected(t, old.Node, renamed.Node)
	fixture.Must(t, renamed.Reload(t.Context()))

	served, err := shared.GetConfigForClient(new(tls.ClientHelloInfo))
	fixture.Must(t, err)
	if !bytes.Equal(served.Certificates[0].Certificate[0], next.config().Certificates[0].Certificate[0]) {
		t.Error("another server with the configuration does not get the new certificate")
	}
}

// A server with a clone of the transport's configuration keeps its own checks of clients.
func TestCloneOfMemberTLS(t *testing.T) {
	t.Parallel()
	files := newTLSFixture(t, callCA, "a")
	tr, err := swim.Start(t.Context(), swim.Config{Name: "a", Bind: "127.0.0.1:0", TLS: files.config()})
	fixture.Must(t, err)
	defer tr.Close(t.Context())

	errRefused := errors.New("the server's own check")
	server := tr.MemberTLS().Clone()
	server.VerifyConnection = func(tls.ConnectionState) error { return errRefused }
	listener, err := tls.Listen("tcp", "127.0.0.1:0", server)
	fixture.Must(t, err)
	defer listener.Close()

	client := callCA.Config("b")
	client.ServerName = "a"
	var dialing sync.WaitGroup
	defer dialing.Wait()
	dialing.Go(func() {
		dialer := tls.Dialer{Config: client}
		if conn, err := dialer.DialContext(t.Context(), "tcp", listener.Addr().String()); err == nil {
			_, _ = io.Copy(io.Discard, conn) // until the server closes it
			conn.Close()
		}
	})

	conn, err := listener.Accept()
	fixture.Must(t, err)
	defer conn.Close()
	if err := conn.(*tls.Conn).HandshakeContext(t.Context()); !errors.Is(err, errRefused) {
		t.Errorf("the handshake returned %v, want %q", err, errRefused)
	}
}

func TestProgramsSourceNamedTLS(t *testing.T) {
	t.Parallel()
	files := newTLSFixture(t, callCA, "a")
	errTheirs := errors.New("the program's failure")
	sources := map[string]func() error{"tls": func() error { return errTheirs }}
	a := fixture.Listen(t, "a", withTLS(files.config()), func(c *gossip.Config) { c.Reload = sources })

	fixture.Must(t, os.Remove(files.Key))
	wantTLSFailure(t, a.Node, files.Key)
	if err := a.Reload(t.Context()); !errors.Is(err, errTheirs) {
		t.Errorf("Reload = %v, want it to wrap %q too", err, errTheirs)
	}
}

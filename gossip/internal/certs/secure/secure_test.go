package secure_test

import (
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"errors"
	"fmt"
	"math/big"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/certs/secure"
)

var roles = map[string]secure.Role{"dialer": secure.Dialer, "acceptor": secure.Acceptor}

// issue returns a certificate with the given lifetime, followed by the parent's chain. It is
// self-signed if parent is nil.
func issue(t *testing.T, name string, lifetime time.Duration, parent *tls.Certificate) *tls.Certificate {
	t.Helper()
	public, private, err := ed25519.GenerateKey(rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	template := &x509.Certificate{
		SerialNumber: big.NewInt(1), Subject: pkix.Name{CommonName: name}, DNSNames: []string{name},
		IsCA: true, BasicConstraintsValid: true, NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(lifetime),
	}
	if parent == nil {
		parent = &tls.Certificate{Leaf: template, PrivateKey: private}
	}
	der, err := x509.CreateCertificate(rand.Reader, template, parent.Leaf, public, parent.PrivateKey)
	if err != nil {
		t.Fatal(err)
	}
	leaf, err := x509.ParseCertificate(der)
	if err != nil {
		t.Fatal(err)
	}
	return &tls.Certificate{Certificate: append([][]byte{der}, parent.Certificate...), PrivateKey: private, Leaf: leaf}
}

// chained returns a configuration whose leaf, intermediate, and root have the given lifetimes.
func chained(t *testing.T, lifetimes [3]time.Duration) *tls.Config {
	t.Helper()
	root := issue(t, "root", lifetimes[2], nil)
	c := &tls.Config{RootCAs: x509.NewCertPool()}
	c.Certificates = []tls.Certificate{*issue(t, "leaf", lifetimes[0], issue(t, "intermediate", lifetimes[1], root))}
	c.RootCAs.AddCert(root.Leaf)
	return c
}

var long = [3]time.Duration{9 * time.Hour, 9 * time.Hour, 9 * time.Hour}

// connect runs a handshake between own, in the given role, and other. It returns own's peer.
func connect(t *testing.T, own *tls.Config, role secure.Role, other *tls.Config) *secure.Peer {
	t.Helper()
	run := func(given *tls.Config, role secure.Role, raw net.Conn) (*tls.Conn, error) {
		defer raw.Close()
		c, err := secure.Config(t.Context(), given, role, raw)
		if err != nil {
			return nil, err
		}
		return secure.Handshake(raw, c, role)
	}
	near, far := net.Pipe()
	done := make(chan error)
	go func() {
		_, err := run(other, secure.Acceptor-role, far)
		done <- err
	}()
	c, err := run(own, role, near)
	if err := errors.Join(err, <-done); err != nil {
		t.Fatal(err)
	}
	return secure.NewPeer(own, role, c)
}

func TestCallbacksGetVerifiedChains(t *testing.T) {
	for name, role := range roles {
		for _, replaced := range []bool{false, true} {
			other := chained(t, long)
			own := other.Clone()
			if replaced {
				own.GetConfigForClient = func(*tls.ClientHelloInfo) (*tls.Config, error) { return other, nil }
			}
			var calls []string
			own.VerifyPeerCertificate = func(raw [][]byte, chains [][]*x509.Certificate) error {
				calls = append(calls, fmt.Sprint("certificate ", len(raw), len(slices.Concat(chains...))))
				return nil
			}
			own.VerifyConnection = func(s tls.ConnectionState) error {
				calls = append(calls, fmt.Sprint("connection ", len(s.PeerCertificates), len(slices.Concat(s.VerifiedChains...))))
				return nil
			}
			if err := connect(t, own, role, other).Verify(t.Context()); err != nil {
				t.Fatal(err)
			}
			if want := slices.Repeat([]string{"certificate 3 3", "connection 3 3"}, 2); !slices.Equal(calls, want) {
				t.Errorf("%s, GetConfigForClient %v: got calls %q, want %q", name, replaced, calls, want)
			}
		}
	}
}

func TestVerifyAgain(t *testing.T) {
	later := func(c *tls.Config) { c.Time = func() time.Time { return time.Now().Add(2 * time.Hour) } }
	banned := errors.New("banned")
	for _, tt := range []struct {
		name   string
		lives  [3]time.Duration
		change func(*tls.Config)
		want   string
	}{
		{"leaf expires", [3]time.Duration{time.Hour, long[1], long[2]}, later, "expired"},
		{"intermediate expires", [3]time.Duration{long[0], time.Hour, long[2]}, later, "expired"},
		{"root expires", [3]time.Duration{long[0], long[1], time.Hour}, later, "expired"},
		{"CA removed", long, func(c *tls.Config) { c.RootCAs = x509.NewCertPool() }, "unknown authority"},
		{"no pool", long, func(c *tls.Config) { c.RootCAs = nil }, "no RootCAs"},
		{"no verification", long, func(c *tls.Config) { c.InsecureSkipVerify = true }, "anyone could join"},
		{"VerifyConnection", long, func(c *tls.Config) { c.VerifyConnection = func(tls.ConnectionState) error { return banned } }, "banned"},
		{"VerifyPeerCertificate", long, func(c *tls.Config) {
			c.VerifyPeerCertificate = func([][]byte, [][]*x509.Certificate) error { return banned }
		}, "banned"},
	} {
		for name, role := range roles {
			other := chained(t, tt.lives)
			current := other.Clone()
			peer := connect(t, &tls.Config{GetConfigForClient: func(*tls.ClientHelloInfo) (*tls.Config, error) { return current, nil }}, role, other)
			if err := peer.Verify(t.Context()); err != nil {
				t.Errorf("%s, %s: before the change: %v", tt.name, name, err)
			}
			tt.change(current)
			for range 2 {
				if err := peer.Verify(t.Context()); err == nil || !strings.Contains(err.Error(), tt.want) {
					t.Errorf("%s, %s: got %v, want an error with %q", tt.name, name, err, tt.want)
				}
			}
		}
	}
}

func TestNoSystemRoots(t *testing.T) {
	c := chained(t, long)
	c.GetConfigForClient = func(*tls.ClientHelloInfo) (*tls.Config, error) { return &tls.Config{Certificates: c.Certificates}, nil }
	for name, role := range roles {
		if _, err := secure.Config(t.Context(), c, role, nil); err == nil || !strings.Contains(err.Error(), "no RootCAs") {
			t.Errorf("%s: got %v, want an error about RootCAs", name, err)
		}
	}
}

func TestCallbackArguments(t *testing.T) {
	base := chained(t, long)
	calls := 0
	check := func(ctx context.Context) (*tls.Certificate, error) {
		calls++
		if ctx == nil {
			return nil, errors.New("no context")
		}
		return &base.Certificates[0], ctx.Err()
	}
	server := &tls.Config{RootCAs: base.RootCAs}
	server.GetCertificate = func(hello *tls.ClientHelloInfo) (*tls.Certificate, error) {
		if hello.Conn.LocalAddr() == nil || hello.Conn.RemoteAddr() == nil || secure.ConfigOf(hello) != server {
			t.Errorf("incomplete hello: %+v", hello)
		}
		return check(hello.Context())
	}
	client := &tls.Config{RootCAs: base.RootCAs}
	client.GetClientCertificate = func(r *tls.CertificateRequestInfo) (*tls.Certificate, error) { return check(r.Context()) }
	for _, c := range []*tls.Config{server, client} {
		if err := secure.Check(c, "leaf", ""); err != nil {
			t.Fatal(err)
		}
		connect(t, c, secure.Dialer, base)
		connect(t, c, secure.Acceptor, base)
	}
	if calls != 6 {
		t.Errorf("got %d calls, want 6", calls)
	}
}

package main

import (
	"crypto/tls"
	"log/slog"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/insecure-scuttlebutt/scuttlebutt/examples/kv/internal/flagutil"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/gossiptest"
)

func TestHTTPSIgnoresRefusedRenewal(t *testing.T) {
	t.Parallel()
	ca, dir := gossiptest.NewAuthority(), t.TempDir()
	issue := func(name string) (tls.Certificate, flagutil.TLSFiles) {
		cert := ca.Config(name).Certificates[0]
		f, err := ca.Write(dir, "node", cert)
		if err != nil {
			t.Fatal(err)
		}
		return cert, flagutil.TLSFiles{Cert: f.Cert, Key: f.Key, CA: f.CA}
	}
	_, files := issue("a")
	reload := map[string]func() error{}
	_, https, err := loadTLS(options{name: "a", tls: files}, reload, nil, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}

	good, _ := issue("a")
	for source, f := range reload {
		if err := f(); err != nil {
			t.Fatalf("reloading %s: %v", source, err)
		}
	}
	issue("other")

	c, err := https.GetConfigForClient(new(tls.ClientHelloInfo))
	if err != nil {
		t.Fatal(err)
	}
	if got := c.Certificates[0].Leaf; !got.Equal(good.Leaf) {
		t.Errorf("HTTPS presents a certificate for %q, want the latest one for a", got.DNSNames)
	}
}

func TestHTTPSKeepsWorkingCertificate(t *testing.T) {
	t.Parallel()
	ca := gossiptest.NewAuthority()
	expired := ca.Issue(time.Now().Add(-time.Minute), "a")
	untrusted := gossiptest.NewAuthority().Issue(time.Now().Add(time.Hour), "a")
	for name, tt := range map[string]struct {
		hasCA bool
		next  tls.Certificate
	}{"expired": {true, expired}, "untrusted": {true, untrusted}, "expired, without -tls-ca": {false, expired}} {
		dir := t.TempDir()
		good := ca.Issue(time.Now().Add(time.Hour), "a")
		f, err := ca.Write(dir, "node", good)
		if err != nil {
			t.Fatal(err)
		}
		o := options{name: "a", tls: flagutil.TLSFiles{Cert: f.Cert, Key: f.Key}}
		if tt.hasCA {
			o.tls.CA = f.CA
		}
		_, https, err := loadTLS(o, map[string]func() error{}, prometheus.NewRegistry(), slog.New(slog.DiscardHandler))
		if err != nil {
			t.Fatal(err)
		}

		if _, err := ca.Write(dir, "node", tt.next); err != nil {
			t.Fatal(err)
		}
		c, err := https.GetConfigForClient(new(tls.ClientHelloInfo))
		if err != nil || !c.Certificates[0].Leaf.Equal(good.Leaf) {
			t.Errorf("%s: HTTPS has dropped the working certificate; error %v", name, err)
		}
	}
}

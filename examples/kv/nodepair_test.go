package main

import (
	"crypto/tls"
	"log/slog"
	"testing"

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

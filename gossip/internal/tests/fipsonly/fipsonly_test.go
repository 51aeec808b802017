//go:build goexperiment.boringcrypto

package fipsonly

import (
	_ "crypto/tls/fipsonly" // restricts TLS to approved algorithms
	"strings"
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/gossiptest"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/testutil"
)

func TestKeyFailsAtStart(t *testing.T) {
	_, err := gossip.Start(t.Context(), gossip.Config{Name: "a", Bind: testutil.Loopback() + ":0", Key: make([]byte, 32)})
	if err == nil || !strings.Contains(err.Error(), "Ed25519") {
		t.Errorf("Start with a key: %v, want an error that names Ed25519", err)
	}
}

func TestCertificatesWork(t *testing.T) {
	authority := gossiptest.NewAuthority()
	withTLS := func(cfg *gossip.Config) { cfg.TLS = authority.Config(cfg.Name) }
	a := fixture.Listen(t, "a", withTLS)
	b := fixture.Listen(t, "b", withTLS, fixture.Join(a))

	large := strings.Repeat("v", 100_000) // needs a link
	a.Set(t, "k", large)
	testutil.Eventually(t, "the other node has the write", b.Has("k", large))
}

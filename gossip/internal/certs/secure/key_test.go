package secure_test

import (
	"bytes"
	"crypto/tls"
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/certs/secure"
)

func TestKeyCertificateIsDerivedOnce(t *testing.T) {
	t.Parallel()
	var cache secure.KeyCertificates
	presented := func(key string) *tls.Certificate {
		cfg, err := cache.Config([][]byte{[]byte(key)}, secure.Dialer, new([]byte))
		if err != nil {
			t.Fatal(err)
		}
		cert, err := cfg.GetClientCertificate(nil)
		if err != nil {
			t.Fatal(err)
		}
		return cert
	}

	const key, otherKey = "0123456789abcdef", "fedcba9876543210"
	first := presented(key)
	if bytes.Equal(presented(otherKey).Certificate[0], first.Certificate[0]) {
		t.Error("two keys have the same certificate")
	}
	if presented(key) != first {
		t.Error("the second handshake with a key derived its certificate again")
	}
}

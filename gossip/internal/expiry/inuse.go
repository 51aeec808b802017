package expiry

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"slices"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/secure"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tlsfiles"
)

// inUse returns the node's current certificate, its issuers, and the other CAs in its CA file. It returns nil if the
// configuration is unusable, which handshakes report.
func inUse(ctx context.Context, given *tls.Config) []*x509.Certificate {
	c, err := secure.Config(ctx, given, secure.Acceptor, nil)
	if err != nil {
		return nil
	}
	presented, err := x509.ParseCertificates(slices.Concat(c.Certificates[0].Certificate...))
	if err != nil || len(presented) == 0 {
		return nil
	}
	var certs []*x509.Certificate
	for _, pool := range slices.Compact([]*x509.CertPool{c.RootCAs, c.ClientCAs}) {
		certs = append(certs, chainOf(presented, pool)...)
		certs = append(certs, withoutReplaced(tlsfiles.CAs(given, pool))...)
	}
	return certs
}

// chainOf returns the longest-lasting chain from a certificate to a CA in roots, which cannot be listed in any
// other way. If there is none, it returns the presented chain.
func chainOf(presented []*x509.Certificate, roots *x509.CertPool) []*x509.Certificate {
	if roots == nil { // the program's callbacks verify
		return presented
	}
	leaf := presented[0]
	opts := x509.VerifyOptions{Roots: roots, Intermediates: x509.NewCertPool(), KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageAny}}
	for _, c := range presented[1:] {
		opts.Intermediates.AddCert(c)
	}
	// The second time finds a CA that has expired since it issued the certificate.
	for _, opts.CurrentTime = range []time.Time{time.Now(), leaf.NotBefore} {
		if chains, err := leaf.Verify(opts); err == nil {
			return slices.MaxFunc(chains, byFirstExpiry)
		}
	}
	return presented
}

func byFirstExpiry(a, b []*x509.Certificate) int {
	return byExpiry(slices.MinFunc(a, byExpiry), slices.MinFunc(b, byExpiry))
}

// withoutReplaced omits each CA that another with the same subject outlasts. Tools that rotate a CA keep
// the old one in the file until it expires.
func withoutReplaced(cas []*x509.Certificate) (current []*x509.Certificate) {
	for _, ca := range cas {
		isReplaced := slices.ContainsFunc(cas, func(other *x509.Certificate) bool {
			return bytes.Equal(other.RawSubject, ca.RawSubject) && other.NotAfter.After(ca.NotAfter)
		})
		if !isReplaced {
			current = append(current, ca)
		}
	}
	return current
}

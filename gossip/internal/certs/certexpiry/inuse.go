package certexpiry

import (
	"bytes"
	"context"
	"crypto/x509"
	"slices"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/certs/secure"
)

// inUse returns the node's current certificate, its issuers, and the other CAs in its CA file. It returns nil if the
// configuration is unusable, which handshakes report.
func (w *Watcher) inUse(ctx context.Context) []*x509.Certificate {
	c, err := secure.Config(ctx, w.config, secure.Acceptor, nil)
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
		if w.fileCAs != nil {
			certs = append(certs, withoutReplaced(w.fileCAs(pool))...)
		}
	}
	return certs
}

// chainOf returns the longest-lasting chain from the presented certificate to a CA in roots, or the presented chain if
// there is none. It verifies the certificate because a CertPool cannot list its contents.
func chainOf(presented []*x509.Certificate, roots *x509.CertPool) []*x509.Certificate {
	if roots == nil { // the program's callbacks verify
		return presented
	}
	leaf := presented[0]
	opts := x509.VerifyOptions{Roots: roots, Intermediates: x509.NewCertPool(), KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageAny}}
	for _, c := range presented[1:] {
		opts.Intermediates.AddCert(c)
	}
	// Verifying as of NotBefore finds a CA that has expired since it issued the certificate.
	for _, at := range []time.Time{time.Now(), leaf.NotBefore} {
		opts.CurrentTime = at
		if chains, err := leaf.Verify(opts); err == nil {
			return slices.MaxFunc(chains, byFirstExpiry)
		}
	}
	return presented
}

func byFirstExpiry(a, b []*x509.Certificate) int {
	return byExpiry(slices.MinFunc(a, byExpiry), slices.MinFunc(b, byExpiry))
}

// withoutReplaced omits each CA for which a CA with the same subject expires later. Tools that rotate a CA keep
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

package secure

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"net"
	"slices"
	"time"
)

// A peer has access only while its credentials keep passing verification.
const (
	// RecheckInterval is the longest time between two verifications.
	RecheckInterval = 5 * time.Second

	// Lease is how long a successful verification grants access. It ends access even if the next
	// verification hangs in a callback.
	Lease = 20 * time.Second
)

// A Peer is the other end of a completed handshake. It outlives the connection. It is not safe for
// concurrent use.
type Peer struct {
	given *tls.Config
	role  Role // of this node
	conn  net.Conn
	state tls.ConnectionState
	roots *x509.CertPool // the pool from which state.VerifiedChains were built, or nil
}

// NewPeer returns the peer of c, whose configuration [Config] made from given and role.
func NewPeer(given *tls.Config, role Role, c *tls.Conn) *Peer {
	return &Peer{given: given, role: role, conn: closedConn{c.LocalAddr(), c.RemoteAddr()}, state: c.ConnectionState()}
}

// Verify returns an error if a new handshake would reject the peer's certificates. It uses the
// current time, CAs, and callbacks.
func (p *Peer) Verify(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, Lease)
	defer cancel()
	c, err := current(NewHello(ctx, p.given, p.conn), p.given)
	if err != nil {
		return err
	}
	// Checking signatures is the expensive part. A pool can only grow, so chains from the same pool
	// stay good until they expire.
	roots := rootsFor(c, p.role)
	if roots != p.roots || !validAt(p.state.VerifiedChains, now(c)) {
		p.roots = roots
		if p.state.VerifiedChains, err = verifyChains(c, p.role, p.state.PeerCertificates); err != nil {
			return err
		}
	}
	return runCallbacks(c, p.state)
}

// validAt reports whether there are chains, and all of their certificates are valid at t.
func validAt(chains [][]*x509.Certificate, t time.Time) bool {
	return len(chains) > 0 && !slices.ContainsFunc(slices.Concat(chains...), func(cert *x509.Certificate) bool {
		return t.Before(cert.NotBefore) || t.After(cert.NotAfter)
	})
}

func now(c *tls.Config) time.Time {
	if c.Time != nil {
		return c.Time()
	}
	return time.Now()
}

// rootsFor returns the CAs against which a node in the given role verifies its peer, or nil if c
// leaves verification to its callbacks.
func rootsFor(c *tls.Config, role Role) *x509.CertPool {
	switch {
	case c.InsecureSkipVerify:
		return nil
	case role == Dialer:
		return c.RootCAs
	}
	return c.ClientCAs
}

// verifyChains verifies a peer's certificates as crypto/tls does, except for the name. The
// configuration must come from current.
func verifyChains(c *tls.Config, role Role, certs []*x509.Certificate) ([][]*x509.Certificate, error) {
	if c.InsecureSkipVerify {
		return nil, nil
	}
	o := x509.VerifyOptions{Roots: rootsFor(c, role), Intermediates: x509.NewCertPool(), CurrentTime: now(c)}
	if role == Acceptor {
		o.KeyUsages = []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}
	}
	for _, cert := range certs[1:] {
		o.Intermediates.AddCert(cert)
	}
	chains, err := certs[0].Verify(o)
	if err != nil {
		return nil, &tls.CertificateVerificationError{UnverifiedCertificates: certs, Err: err}
	}
	return chains, nil
}

// runCallbacks calls the program's verification callbacks in the order of crypto/tls.
func runCallbacks(c *tls.Config, s tls.ConnectionState) error {
	if c.VerifyPeerCertificate != nil {
		raw := make([][]byte, len(s.PeerCertificates))
		for i, cert := range s.PeerCertificates {
			raw[i] = cert.Raw
		}
		if err := c.VerifyPeerCertificate(raw, s.VerifiedChains); err != nil {
			return err
		}
	}
	if c.VerifyConnection != nil {
		return c.VerifyConnection(s)
	}
	return nil
}

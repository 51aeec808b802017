package tlsfiles

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"reflect"
	"time"
)

// withChecksOf returns a copy of original that also verifies clients as server does.
//
// The server's configuration may be a modified clone, whose own checks the program wants, or may
// only borrow the original's callback, and rely on the original's checks. The two look the same, so
// a client must pass both.
func withChecksOf(original, server *tls.Config) *tls.Config {
	c := original.Clone()
	c.ClientAuth = strictest(original.ClientAuth, server.ClientAuth)

	if adds(server.VerifyConnection, original.VerifyConnection) {
		addConnectionCheck(c, server.VerifyConnection)
	}
	if adds(server.VerifyPeerCertificate, original.VerifyPeerCertificate) {
		c.VerifyPeerCertificate = func(raw [][]byte, chains [][]*x509.Certificate) error {
			err := server.VerifyPeerCertificate(raw, chains)
			if err != nil || original.VerifyPeerCertificate == nil {
				return err
			}
			return original.VerifyPeerCertificate(raw, chains)
		}
	}

	// If the pools are equal, the original's stays, because it may follow the CA file.
	serverCAs := cmp.Or(server.ClientCAs, original.ClientCAs)
	if !verifies(server.ClientAuth) || serverCAs.Equal(original.ClientCAs) {
		return c
	}
	if verifies(original.ClientAuth) && original.ClientCAs != nil {
		addConnectionCheck(c, func(s tls.ConnectionState) error { return verifyClient(server, s) })
	} else {
		c.ClientCAs = serverCAs
	}
	return c
}

// strictest returns the policy that admits only the clients that both a and b admit.
func strictest(a, b tls.ClientAuthType) tls.ClientAuthType {
	// The policies are in order of strictness, except for this pair.
	if min(a, b) == tls.RequireAnyClientCert && max(a, b) == tls.VerifyClientCertIfGiven {
		return tls.RequireAndVerifyClientCert
	}
	return max(a, b)
}

func verifies(a tls.ClientAuthType) bool { return a >= tls.VerifyClientCertIfGiven }

// adds reports whether the function check is set, and is not a copy of existing. Comparing code
// pointers would confuse two closures of one function. Equal reflect.Values are certainly the same
// closure, so a wrong answer can only make a check run twice.
func adds[F any](check, existing F) bool {
	v := reflect.ValueOf(check)
	return !v.IsNil() && v != reflect.ValueOf(existing)
}

// addConnectionCheck makes c call check before its own VerifyConnection.
func addConnectionCheck(c *tls.Config, check func(tls.ConnectionState) error) {
	next := c.VerifyConnection
	c.VerifyConnection = func(s tls.ConnectionState) error {
		if err := check(s); err != nil || next == nil {
			return err
		}
		return next(s)
	}
}

// verifyClient verifies a client's certificate, if it has one, against c.ClientCAs.
func verifyClient(c *tls.Config, s tls.ConnectionState) error {
	if len(s.PeerCertificates) == 0 {
		return nil // ClientAuth has allowed that
	}

	var now time.Time
	if c.Time != nil {
		now = c.Time()
	}
	intermediates := x509.NewCertPool()
	for _, cert := range s.PeerCertificates[1:] {
		intermediates.AddCert(cert)
	}
	_, err := s.PeerCertificates[0].Verify(x509.VerifyOptions{
		Roots:         c.ClientCAs,
		Intermediates: intermediates,
		CurrentTime:   now,
		KeyUsages:     []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth},
	})
	return err
}

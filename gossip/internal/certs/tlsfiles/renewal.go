package tlsfiles

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"time"
)

// A refusal says why the pair in the files does not replace the one in use.
type refusal struct {
	pair  tls.Certificate
	cause error
}

func (r *refusal) Error() string { return "keeping the previous certificate: " + r.cause.Error() }

// checkRenewal returns a *refusal if next fails a check that the pair in use passes. If both pairs
// fail a check, either the one in use is not worth keeping, or the check does not apply, as on a
// server whose CA file is only for its clients. r.mu must be held.
func (r *reader) checkRenewal(next tls.Certificate) error {
	if r.current.certs == nil {
		return nil // it is the first pair
	}

	now := time.Now()
	if r.config.Time != nil {
		now = r.config.Time()
	}
	for _, check := range []func(tls.Certificate, time.Time) error{checkPeriod, r.checkTrust} {
		if err := check(next, now); err != nil && check(r.current.certs[0], now) == nil {
			return &refusal{pair: next, cause: fmt.Errorf("%s: %w", r.files.Cert, err)}
		}
	}
	return nil
}

// checkPeriod returns an error if the certificate is not valid at the given time. The error omits
// that time, because each change of its text is logged.
func checkPeriod(pair tls.Certificate, now time.Time) error {
	switch {
	case now.After(pair.Leaf.NotAfter):
		return fmt.Errorf("the certificate expired at %s", pair.Leaf.NotAfter.Format(time.RFC3339))
	case now.Before(pair.Leaf.NotBefore):
		return fmt.Errorf("the certificate is not valid before %s", pair.Leaf.NotBefore.Format(time.RFC3339))
	}
	return nil
}

// checkTrust returns an error if the certificate has no valid chain to the configuration's RootCAs,
// which are the system's if they are nil. It omits the error of package x509, which may hold the
// time.
func (r *reader) checkTrust(pair tls.Certificate, now time.Time) error {
	roots := r.config.RootCAs
	if roots == r.initial.pool {
		roots = r.current.pool
	}
	intermediates := x509.NewCertPool()
	for _, der := range pair.Certificate[1:] {
		if cert, err := x509.ParseCertificate(der); err == nil { // it was parsed when it was loaded
			intermediates.AddCert(cert)
		}
	}

	anyUsage := []x509.ExtKeyUsage{x509.ExtKeyUsageAny}
	options := x509.VerifyOptions{Roots: roots, Intermediates: intermediates, CurrentTime: now, KeyUsages: anyUsage}
	if _, err := pair.Leaf.Verify(options); err != nil {
		return fmt.Errorf("the certificate is not trusted: its issuer %q is unknown or has expired, or an intermediate certificate is missing", pair.Leaf.Issuer)
	}
	return nil
}

package main

import (
	"crypto/sha256"
	"crypto/x509"
	"net/http"
	"strings"
	"sync"
	"time"
)

// credentials identify the sender of a request.
type credentials struct {
	token    subject             // zero without a token
	chain    []*x509.Certificate // leaf first; empty without a certificate
	verifier *certVerifier       // of the request's connection
}

func credentialsOf(r *http.Request) credentials {
	var c credentials
	if scheme, token, ok := strings.Cut(r.Header.Get("Authorization"), " "); ok && strings.EqualFold(scheme, "Bearer") {
		c.token = tokenSubject(unquote(strings.TrimSpace(token)))
	}
	if r.TLS != nil {
		c.chain = r.TLS.PeerCertificates
	}
	c.verifier = new(certVerifier)
	if conn, ok := r.Context().Value(connKey{}).(*clientConn); ok {
		c.verifier = &conn.verifier
	}
	return c
}

// subject is the client that a rule applies to: either a token or a name in a certificate.
type subject struct {
	token [sha256.Size]byte // hashed, so that the duration of a lookup reveals nothing about it
	name  string            // a DNS name in lower case, a URI, or * for any certificate
}

func tokenSubject(token string) subject { return subject{token: sha256.Sum256([]byte(token))} }

func nameSubject(name string) subject {
	if !strings.Contains(name, ":") { // URIs are case-sensitive
		name = strings.ToLower(name)
	}
	return subject{name: name}
}

// subjectsOf returns the subjects whose rules apply to the holder of a certificate.
func subjectsOf(cert *x509.Certificate) []subject {
	subjects := []subject{nameSubject("*")}
	for _, name := range cert.DNSNames {
		subjects = append(subjects, nameSubject(name))
	}
	for _, uri := range cert.URIs {
		subjects = append(subjects, subject{name: uri.String()})
	}
	return subjects
}

// certVerifier verifies the client certificate of one connection. TLS does so only during the
// handshake, but the certificate can expire and its CA can be removed while the connection is open.
// The zero value is ready to use.
type certVerifier struct {
	mu      sync.Mutex
	checked time.Time
	err     error
}

// verify checks a chain against the current CAs. Checking signatures is slow, so a result is reused
// for recheckInterval.
func (v *certVerifier) verify(chain []*x509.Certificate, cas func() (*x509.CertPool, error)) error {
	v.mu.Lock()
	defer v.mu.Unlock()
	if time.Since(v.checked) < recheckInterval {
		return v.err
	}
	v.checked = time.Now()
	opts := x509.VerifyOptions{Intermediates: x509.NewCertPool(), KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}}
	for _, cert := range chain[1:] {
		opts.Intermediates.AddCert(cert)
	}
	if opts.Roots, v.err = cas(); v.err == nil {
		_, v.err = chain[0].Verify(opts)
	}
	return v.err
}

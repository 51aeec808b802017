// Package testca implements gossiptest.Authority. The tests of packages that gossip imports use it directly,
// because importing gossiptest would make them compile gossip a second time.
package testca

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"net"
	"os"
	"time"
)

// An Authority is a certificate authority (CA) for tests.
// Its private key exists only in memory. All methods are safe for concurrent use.
type Authority struct {
	cert *x509.Certificate
	key  *ecdsa.PrivateKey
}

// NewAuthority returns a new self-signed CA that is valid for 24 hours.
func NewAuthority() *Authority {
	a := &Authority{key: newKey()}
	template := &x509.Certificate{
		Subject: pkix.Name{CommonName: "authority for tests"}, IsCA: true, BasicConstraintsValid: true,
		NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(24 * time.Hour), KeyUsage: x509.KeyUsageCertSign,
	}
	a.cert = a.sign(template, template, a.key)
	return a
}

// Pool returns a certificate pool that contains only this CA.
func (a *Authority) Pool() *x509.CertPool {
	pool := x509.NewCertPool()
	pool.AddCert(a.cert)
	return pool
}

// Issue returns a client and server certificate for the given DNS names and for 127.0.0.1. It is
// valid from one hour ago until the given time. Issue panics if a name cannot appear in a
// certificate, for example because it is not ASCII.
func (a *Authority) Issue(until time.Time, names ...string) tls.Certificate {
	key := newKey()
	leaf := a.sign(&x509.Certificate{
		DNSNames: names, IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)},
		NotBefore: time.Now().Add(-time.Hour), NotAfter: until, KeyUsage: x509.KeyUsageDigitalSignature,
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth},
	}, a.cert, key)
	return tls.Certificate{Certificate: [][]byte{leaf.Raw}, PrivateKey: key, Leaf: leaf}
}

// Config returns a TLS configuration for the named node. It trusts this CA and has a new
// certificate that is valid for 24 hours.
func (a *Authority) Config(name string) *tls.Config {
	return &tls.Config{Certificates: []tls.Certificate{a.Issue(time.Now().Add(24*time.Hour), name)}, RootCAs: a.Pool()}
}

// Write saves the certificate c, its private key, and the CA's certificate at the given paths.
func (a *Authority) Write(c tls.Certificate, certPath, keyPath, caPath string) error {
	key, err := x509.MarshalPKCS8PrivateKey(c.PrivateKey)
	if err != nil {
		return err
	}
	for _, file := range []struct {
		path, kind string
		der        []byte
	}{{certPath, "CERTIFICATE", c.Certificate[0]}, {keyPath, "PRIVATE KEY", key}, {caPath, "CERTIFICATE", a.cert.Raw}} {
		if err := os.WriteFile(file.path, pem.EncodeToMemory(&pem.Block{Type: file.kind, Bytes: file.der}), 0o600); err != nil {
			return err
		}
	}
	return nil
}

func (a *Authority) sign(template, parent *x509.Certificate, key *ecdsa.PrivateKey) *x509.Certificate {
	return must(x509.ParseCertificate(must(x509.CreateCertificate(rand.Reader, template, parent, key.Public(), a.key))))
}

func newKey() *ecdsa.PrivateKey { return must(ecdsa.GenerateKey(elliptic.P256(), rand.Reader)) }

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

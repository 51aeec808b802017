package gossiptest

import (
	"crypto/tls"
	"crypto/x509"
	"path/filepath"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/testca"
)

// An Authority is a certificate authority (CA) for testing clusters that use [gossip.Config.TLS].
// Its private key exists only in memory. All methods are safe for concurrent use.
type Authority struct {
	ca testca.Authority
}

// NewAuthority returns a new self-signed CA that is valid for 24 hours.
func NewAuthority() *Authority {
	return &Authority{ca: *testca.NewAuthority()}
}

// Pool returns a certificate pool that contains only this CA.
func (a *Authority) Pool() *x509.CertPool {
	return a.ca.Pool()
}

// Issue returns a client and server certificate for the given DNS names and for 127.0.0.1. It is
// valid from one hour ago until the given time. Issue panics if a name cannot appear in a
// certificate, for example because it is not ASCII.
func (a *Authority) Issue(until time.Time, names ...string) tls.Certificate {
	return a.ca.Issue(until, names...)
}

// Config returns a TLS configuration for the named node. It trusts this CA and has a new
// certificate that is valid for 24 hours.
func (a *Authority) Config(name string) *tls.Config {
	return a.ca.Config(name)
}

// Write saves the certificate c, its private key, and the CA's certificate in dir as name.pem,
// name-key.pem, and ca.pem, and returns their paths. It overwrites existing files.
func (a *Authority) Write(dir, name string, c tls.Certificate) (gossip.TLSFiles, error) {
	f := gossip.TLSFiles{
		Cert: filepath.Join(dir, name+".pem"), Key: filepath.Join(dir, name+"-key.pem"), CA: filepath.Join(dir, "ca.pem"),
	}
	return f, a.ca.Write(c, f.Cert, f.Key, f.CA)
}

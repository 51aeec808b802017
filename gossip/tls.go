package gossip

import (
	"bytes"
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"log/slog"
	"os"
	"sync"
)

// TLSFiles names the PEM files from which to build [Config.TLS]:
//
//	certs, err := gossip.TLSFiles{Cert: "amy.pem", Key: "amy-key.pem", CA: "ca.pem"}.Config()
//	if err != nil {
//		return err
//	}
//	node, err := gossip.Start(ctx, gossip.Config{Name: "amy", TLS: certs})
//
// The files can be replaced at any time, one after another, and each new connection uses their
// current contents. Replacing the CA takes three steps; see gossip/docs/security.md.
type TLSFiles struct {
	// Cert is the path of the certificate, followed by any intermediate certificates.
	Cert string

	// Key is the path of the certificate's private key.
	Key string

	// CA is the path of the CA certificates. Any peer with a certificate from one of these CAs is
	// trusted. A node requires CA; a server that does not verify its clients can leave it empty.
	CA string

	// Logger receives a warning if the files change and cannot be loaded. New connections then use
	// the last valid contents until the files are fixed. By default nothing is logged.
	Logger *slog.Logger
}

// Config loads the files and returns a TLS configuration that reloads them for each connection. The
// configuration also works for servers and clients of other protocols. It requires TLS 1.3 and, if
// CA is set, a certificate from both ends.
func (f TLSFiles) Config() (*tls.Config, error) {
	r := &tlsReader{files: f, log: cmp.Or(f.Logger, slog.New(slog.DiscardHandler))}
	if err := r.read(); err != nil {
		return nil, fmt.Errorf("gossip: TLS: %w", err)
	}
	c := r.good.Clone()
	c.GetConfigForClient = func(*tls.ClientHelloInfo) (*tls.Config, error) { return r.latest(), nil }
	c.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return &r.latest().Certificates[0], nil }
	return c, nil
}

// tlsReader has what files had when they were last good.
type tlsReader struct {
	files TLSFiles
	log   *slog.Logger

	mu     sync.Mutex
	seen   [3][]byte   // of the files, good or not
	good   *tls.Config // never changed
	reason string      // why they could not be used when they were last read
}

// latest returns what the files have, or had.
func (r *tlsReader) latest() *tls.Config {
	r.mu.Lock()
	defer r.mu.Unlock()
	if err := r.read(); err != nil && err.Error() != r.reason {
		r.reason = err.Error()
		r.log.Warn("gossip: cannot load the changed TLS files: still using the previous certificates", "error", err)
	}
	return r.good
}

// read reads the files if they have changed. r.mu is held, or nobody else has r yet.
func (r *tlsReader) read() error {
	var now [3][]byte
	for i, path := range []string{r.files.Cert, r.files.Key, r.files.CA} {
		if i == 2 && path == "" {
			break
		}
		b, err := os.ReadFile(path)
		if err != nil {
			return err
		}
		now[i] = b
	}
	if bytes.Equal(now[0], r.seen[0]) && bytes.Equal(now[1], r.seen[1]) && bytes.Equal(now[2], r.seen[2]) {
		return nil
	}
	r.seen = now
	cert, err := tls.X509KeyPair(now[0], now[1])
	if err != nil {
		return fmt.Errorf("%s and %s: %w", r.files.Cert, r.files.Key, err)
	}
	if r.files.CA == "" {
		r.reason, r.good = "", &tls.Config{MinVersion: tls.VersionTLS13, Certificates: []tls.Certificate{cert}}
		return nil
	}
	pool := x509.NewCertPool()
	if !pool.AppendCertsFromPEM(now[2]) {
		return fmt.Errorf("CA file %s has no certificate in PEM format", r.files.CA)
	}
	r.reason = ""
	r.good = &tls.Config{
		MinVersion: tls.VersionTLS13, Certificates: []tls.Certificate{cert}, RootCAs: pool, ClientCAs: pool,
		ClientAuth: tls.RequireAndVerifyClientCert,
	}
	return nil
}

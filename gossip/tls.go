package gossip

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"reflect"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/secure"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/textfile"
)

// TLSFiles names the PEM files from which to build [Config.TLS]:
//
//	certs, err := gossip.TLSFiles{Cert: "amy.pem", Key: "amy-key.pem", CA: "ca.pem"}.Config()
//	if err != nil {
//		return err
//	}
//	node, err := gossip.Start(ctx, gossip.Config{Name: "amy", TLS: certs})
//
// The files can be replaced at any time, one after another. Each new connection uses their current
// contents, and a node disconnects the peers of a CA that was removed. Replacing the CA takes three
// steps; see gossip/docs/security.md.
//
// If the certificate or key becomes unusable, the previous pair stays in use. If the CA file becomes
// unusable, the previous CAs stay trusted for 10 seconds, and after that only those that are still
// intact in the file. A node reports either failure as the source "tls" in [Status.FailedReloads].
type TLSFiles struct {
	// Cert is the path of the certificate, followed by any intermediate certificates.
	Cert string

	// Key is the path of the certificate's private key.
	Key string

	// CA is the path of the CA certificates. Any peer with a certificate from one of these CAs is
	// trusted. A node requires CA; a server that does not verify its clients can leave it empty.
	CA string

	// Logger receives a record when changed files are loaded, and a warning if they cannot be. A
	// node that uses the configuration logs both events even if Logger is nil.
	Logger *slog.Logger
}

// Config loads the files and returns a TLS configuration that reloads them for each connection. It
// requires TLS 1.3 and, if CA is set, a certificate from both ends. You can set other fields, such as
// VerifyConnection, on the result or on a clone of it before you use it. If you replace Certificates,
// RootCAs, or ClientCAs, that field no longer follows the files.
//
// The configuration also works for servers of other protocols. A crypto/tls client that uses it
// presents the current certificate, but keeps trusting the CAs that Config loaded.
func (f TLSFiles) Config() (*tls.Config, error) {
	r := &tlsReader{files: f, log: cmp.Or(f.Logger, slog.New(slog.DiscardHandler))}
	if err := errors.Join(r.loadPair(), r.loadCAs()); err != nil {
		return nil, fmt.Errorf("gossip: TLS: %w", err)
	}
	r.first = r.now
	r.config = &tls.Config{
		MinVersion: tls.VersionTLS13, Certificates: r.now.certs, RootCAs: r.now.pool, ClientCAs: r.now.pool,
		GetConfigForClient: r.configForClient, GetClientCertificate: r.clientCertificate,
	}
	if f.CA != "" {
		r.config.ClientAuth = tls.RequireAndVerifyClientCert
	}
	return r.config, nil
}

// ReloadTLS rereads the files of a configuration that came from [TLSFiles.Config], and returns an
// error for as long as one of them is unusable. It returns nil for other configurations.
//
// A node does this for [Config.TLS] by itself. Call ReloadTLS from [Config.Reload] for a
// configuration that is used elsewhere, such as in an HTTPS server or a custom transport.
func ReloadTLS(c *tls.Config) error {
	r := tlsReaderOf(c)
	if r == nil {
		return nil
	}
	_, err := r.reload()
	return err
}

// addTLS adds the files behind c, if there are any, as a source.
func (r *reloads) addTLS(c *tls.Config, log *slog.Logger) {
	reader := tlsReaderOf(c)
	if reader == nil {
		return
	}
	seen, _ := reader.reload() // the first call of the function reports any error
	r.add("tls", func() error {
		now, err := reader.reload()
		if err == nil && !now.is(seen) {
			if seen = now; reader.files.Logger == nil {
				reader.logLoaded(log, now)
			}
		}
		return err
	})
}

// tlsReaderKey is the context key under which tlsReaderOf asks a tlsReader to identify itself.
type tlsReaderKey struct{}

// tlsReaderOf returns the reader behind c, or nil. It also finds one behind a clone, or behind a
// GetConfigForClient that wraps the reader's.
func tlsReaderOf(c *tls.Config) (r *tlsReader) {
	if c == nil || c.GetConfigForClient == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.WithValue(context.Background(), tlsReaderKey{}, &r), reloadTimeout)
	defer cancel()
	_, _ = c.GetConfigForClient(secure.NewHello(ctx, c, nil)) // handshakes report its errors
	return r
}

// caGrace is how long the previous CAs stay trusted while the CA file is unusable. It covers a file
// that is being rewritten, and leaves time to end access within 30 seconds if the file was emptied.
const caGrace = 10 * time.Second

// A tlsReader keeps a TLS configuration in step with its files. It loads the key pair and the CAs
// independently, so that a bad certificate file cannot keep a removed CA trusted.
type tlsReader struct {
	files  TLSFiles
	log    *slog.Logger
	config *tls.Config // the result of TLSFiles.Config, which the program may have modified
	first  tlsContents // what config had at first

	mu       sync.Mutex
	now      tlsContents
	pairText [2]string           // the files from which now.certs was loaded
	caText   string              // the file from which now.pool was loaded; empty if that failed
	cas      []*x509.Certificate // in now.pool
	caBroken time.Time           // since when the CA file has been unusable; zero if it is usable
	failure  string              // the last error that was logged
}

// tlsContents is what the files hold. A change replaces the slice or the pool.
type tlsContents struct {
	certs []tls.Certificate // one
	pool  *x509.CertPool    // nil without a CA file
}

func (c tlsContents) is(other tlsContents) bool { return c.has(other.certs) && c.pool == other.pool }

// has reports whether certs is the same slice as c.certs.
func (c tlsContents) has(certs []tls.Certificate) bool {
	return len(certs) == 1 && &certs[0] == &c.certs[0]
}

// configForClient returns the program's configuration with the current contents of the files.
func (r *tlsReader) configForClient(hello *tls.ClientHelloInfo) (*tls.Config, error) {
	if hello != nil && hello.Context() != nil {
		if found, ok := hello.Context().Value(tlsReaderKey{}).(**tlsReader); ok {
			*found = r
		}
	}
	base := r.config
	if asked := secure.ConfigOf(hello); r.isClone(asked) {
		base = asked
	}
	now, _ := r.reload() // it has logged the error
	c := base.Clone()
	c.GetConfigForClient = nil
	if r.first.has(c.Certificates) {
		c.Certificates = now.certs
	}
	if c.RootCAs == r.first.pool {
		c.RootCAs = now.pool
	}
	if c.ClientCAs == r.first.pool {
		c.ClientCAs = now.pool
	}
	return c, nil
}

// isClone reports whether c was cloned from r.config, as opposed to a separate configuration that
// only calls its GetConfigForClient.
func (r *tlsReader) isClone(c *tls.Config) bool {
	return c != nil && reflect.ValueOf(c.GetClientCertificate).Pointer() == reflect.ValueOf(r.clientCertificate).Pointer() &&
		(r.first.has(c.Certificates) || r.first.pool != nil && (c.RootCAs == r.first.pool || c.ClientCAs == r.first.pool))
}

func (r *tlsReader) clientCertificate(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
	now, _ := r.reload() // it has logged the error
	return &now.certs[0], nil
}

// reload reads the files, and returns the contents to use even if there is an error.
func (r *tlsReader) reload() (tlsContents, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	before := r.now
	err := errors.Join(r.loadPair(), r.loadCAs())
	switch {
	case err == nil && (r.failure != "" || !r.now.is(before)):
		r.failure = ""
		r.logLoaded(r.log, r.now)
	case err != nil && err.Error() != r.failure:
		r.failure = err.Error()
		r.log.Warn("gossip: cannot load the changed TLS files", "error", err)
	}
	return r.now, err
}

func (r *tlsReader) logLoaded(log *slog.Logger, c tlsContents) {
	args := []any{"cert", r.files.Cert, "ca", r.files.CA}
	if leaf := c.certs[0].Leaf; leaf != nil {
		args = append(args, "expires", leaf.NotAfter)
	}
	log.Info("gossip: reloaded the TLS files", args...)
}

// loadPair loads the certificate and its key if they have changed.
func (r *tlsReader) loadPair() error {
	cert, err := textfile.Read(r.files.Cert)
	if err != nil {
		return err
	}
	key, err := textfile.Read(r.files.Key)
	if err != nil {
		return err
	}
	if r.now.certs != nil && string(cert.Data) == r.pairText[0] && string(key.Data) == r.pairText[1] {
		return nil
	}
	pair, err := textfile.KeyPair(cert, key)
	if err != nil {
		return err
	}
	r.now.certs, r.pairText = []tls.Certificate{pair}, [2]string{string(cert.Data), string(key.Data)}
	return nil
}

// loadCAs loads the CAs if they have changed. Once the file has been unusable for caGrace, it
// withdraws the CAs that the file no longer holds.
func (r *tlsReader) loadCAs() error {
	if r.files.CA == "" {
		return nil
	}
	file, err := textfile.Read(r.files.CA)
	if err == nil && r.caText != "" && string(file.Data) == r.caText {
		return nil
	}
	var cas []*x509.Certificate
	if err == nil {
		cas, err = file.Certificates()
	}
	if err == nil {
		r.caText, r.caBroken = string(file.Data), time.Time{}
		r.trust(cas)
		return nil
	}
	if r.caText = ""; r.caBroken.IsZero() {
		r.caBroken = time.Now()
	}
	if time.Since(r.caBroken) < caGrace {
		return err
	}
	intact := intactCertificates(file)
	r.trust(slices.DeleteFunc(slices.Clone(r.cas), func(ca *x509.Certificate) bool { return !slices.ContainsFunc(intact, ca.Equal) }))
	return fmt.Errorf("%w; CAs that are still trusted: %d", err, len(r.cas))
}

// trust makes cas the trusted CAs. With none, the pool is empty rather than nil, which would stand for
// the system's CAs.
func (r *tlsReader) trust(cas []*x509.Certificate) {
	if slices.EqualFunc(cas, r.cas, (*x509.Certificate).Equal) {
		return
	}
	r.cas, r.now.pool = cas, x509.NewCertPool()
	for _, ca := range cas {
		r.now.pool.AddCert(ca)
	}
}

// intactCertificates returns the certificates that can be read from a damaged file.
func intactCertificates(file textfile.File) (certs []*x509.Certificate) {
	const begin, end = "-----BEGIN CERTIFICATE-----", "-----END CERTIFICATE-----"
	lines, _ := file.Lines() // a file that is not text holds none
	var text strings.Builder
	for _, line := range lines {
		text.WriteString(line.Text + "\n")
	}
	for _, rest := range strings.Split(text.String(), begin)[1:] {
		if body, _, ok := strings.Cut(rest, end); ok {
			found, _ := textfile.File{Data: []byte(begin + body + end)}.Certificates() // the caller reports the damage
			certs = append(certs, found...)
		}
	}
	return certs
}

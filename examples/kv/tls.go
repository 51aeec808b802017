package main

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"flag"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/netip"
	"os"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/textfile"
)

// tlsFiles are the flags -tls-cert, -tls-key and -tls-ca, of daemons and of commands.
type tlsFiles struct{ cert, key, ca string }

// check reports which flag of a daemon is missing.
func (f tlsFiles) check() error {
	if f.ca != "" && f.cert == "" && f.key == "" {
		return errors.New("-tls-ca: needs -tls-cert and -tls-key")
	}
	return f.checkPair()
}

// checkClient reports which flag of a client is missing.
func (f tlsFiles) checkClient() error {
	if f.ca == "" && f.cert != "" && f.key != "" {
		return errors.New("-tls-cert and -tls-key: also need -tls-ca")
	}
	return f.checkPair()
}

func (f tlsFiles) checkPair() error {
	if (f.cert == "") != (f.key == "") {
		return errors.New("-tls-cert and -tls-key: must be set together")
	}
	return nil
}

// protect returns the configurations for gossip and HTTPS, each nil if it is not to use TLS. It adds
// the files to the sources in reload.
func (f tlsFiles) protect(reload map[string]func() error, log *slog.Logger) (gossipTLS, httpTLS *tls.Config, err error) {
	if f.cert == "" {
		return nil, nil, nil
	}
	certs, err := gossip.TLSFiles{Cert: f.cert, Key: f.key, CA: f.ca, Logger: log}.Config()
	if err != nil {
		return nil, nil, err
	}
	httpTLS = &tls.Config{MinVersion: tls.VersionTLS13, GetConfigForClient: func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
		c, err := certs.GetConfigForClient(hello)
		if err != nil || f.ca == "" {
			return c, err
		}
		c = c.Clone()
		c.ClientAuth = tls.VerifyClientCertIfGiven // others may have a token
		return c, nil
	}}
	if f.ca == "" {
		reload["tls"] = func() error { return gossip.ReloadTLS(certs) }
		return nil, httpTLS, nil
	}
	return certs, httpTLS, nil // the node reloads its own configuration
}

// clientCAs returns a function that reports the current CAs of the configuration for gossip, which
// also issue client certificates. It returns nil if there is no such configuration.
func clientCAs(gossipTLS *tls.Config) func() (*x509.CertPool, error) {
	if gossipTLS == nil {
		return nil
	}
	return func() (*x509.CertPool, error) {
		c, err := gossipTLS.GetConfigForClient(new(tls.ClientHelloInfo))
		if err != nil {
			return nil, err
		}
		return c.ClientCAs, nil
	}
}

// warnIfExposed warns of ports that others than this host can reach, and that nothing protects.
func warnIfExposed(o options, log *slog.Logger) {
	if !isLoopback(o.bind) && len(o.keys) == 0 && o.tls.ca == "" {
		log.Warn("anyone who can reach -bind can join, read, and write: set -key-file, or set -tls-cert, -tls-key, and -tls-ca", "bind", o.bind)
	}
	switch {
	case isLoopback(o.http):
	case o.access == "":
		log.Warn("anyone who can reach -http can read and write: set -access, -tls-cert, and -tls-key", "http", o.http)
	case o.tls.cert == "":
		log.Warn("tokens and values are sent unencrypted to -http: set -tls-cert and -tls-key", "http", o.http)
	}
}

// isLoopback reports whether only this host can reach an address to listen on.
func isLoopback(addr string) bool {
	host, _, _ := net.SplitHostPort(addr) // parseFlags has looked
	ip, err := netip.ParseAddr(host)
	return host == "localhost" || err == nil && ip.IsLoopback()
}

// The environment variables of commands for flags that are the same each time, and for the token,
// which other users of the host could read in a flag.
const (
	envToken = "KV_TOKEN"
	envCA    = "KV_TLS_CA"
	envCert  = "KV_TLS_CERT"
	envKey   = "KV_TLS_KEY"
)

// set adds the flags of a command.
func (f *tlsFiles) set(fs *flag.FlagSet) {
	fs.StringVar(&f.ca, "tls-ca", getenv(envCA), "use HTTPS and trust the CAs in this `file`; "+envCA+" sets the default")
	fs.StringVar(&f.cert, "tls-cert", getenv(envCert), "`file` with a client certificate to present, in addition to any token in "+envToken+"; "+envCert+" sets the default")
	fs.StringVar(&f.key, "tls-key", getenv(envKey), "`file` with the private key for -tls-cert; "+envKey+" sets the default")
}

// fill takes from the environment what flags do not say, as the flags of commands do.
func (f *tlsFiles) fill() {
	f.ca = cmp.Or(f.ca, getenv(envCA))
	f.cert, f.key = cmp.Or(f.cert, getenv(envCert)), cmp.Or(f.key, getenv(envKey))
}

// client returns what sends requests to a daemon, and how its addresses begin.
func (f tlsFiles) client(t *http.Transport) (c *http.Client, scheme string, err error) {
	token, err := parseToken(os.Getenv(envToken))
	if err != nil {
		return nil, "", err
	}
	c = &http.Client{Transport: bearerTransport{t, token}}
	if f.ca == "" {
		return c, "http", nil
	}
	t.TLSClientConfig = &tls.Config{MinVersion: tls.VersionTLS13}
	if t.TLSClientConfig.RootCAs, err = readCAs(f.ca); err != nil {
		return nil, "", fmt.Errorf("-tls-ca: %w", err)
	}
	if f.cert != "" {
		pair, err := readKeyPair(f.cert, f.key)
		if err != nil {
			return nil, "", fmt.Errorf("-tls-cert and -tls-key: %w", err)
		}
		t.TLSClientConfig.Certificates = []tls.Certificate{pair}
	}
	return c, "https", nil
}

func readCAs(name string) (*x509.CertPool, error) {
	file, err := textfile.Read(name)
	if err != nil {
		return nil, err
	}
	return file.CertPool()
}

func readKeyPair(certName, keyName string) (tls.Certificate, error) {
	cert, err := textfile.Read(certName)
	if err != nil {
		return tls.Certificate{}, err
	}
	key, err := textfile.Read(keyName)
	if err != nil {
		return tls.Certificate{}, err
	}
	return textfile.KeyPair(cert, key)
}

// bearerTransport sends a token with each request, if there is one.
type bearerTransport struct {
	*http.Transport
	token string
}

// RoundTrip implements http.RoundTripper.
func (a bearerTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	if a.token != "" {
		r = r.Clone(r.Context())
		r.Header.Set("Authorization", "Bearer "+a.token)
	}
	return a.Transport.RoundTrip(r)
}

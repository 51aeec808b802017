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

// tlsFiles holds the flags -tls-cert, -tls-key, and -tls-ca.
type tlsFiles struct{ cert, key, ca string }

// check returns an error if a daemon lacks one of the flags that it needs.
func (f tlsFiles) check() error {
	if f.ca != "" && f.cert == "" && f.key == "" {
		return errors.New("-tls-ca: needs -tls-cert and -tls-key")
	}
	return f.checkPair()
}

// checkClient returns an error if a command lacks one of the flags that it needs.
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

// protect returns the TLS configurations for gossip and HTTP. Each is nil if it does not use TLS.
// If the node will not reload the files itself, they are added to reload.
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
		c.ClientAuth = tls.VerifyClientCertIfGiven // a client may use a token instead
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

// warnIfExposed warns about unprotected ports that other hosts can reach.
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

// isLoopback reports whether only this host can reach a listener at addr.
func isLoopback(addr string) bool {
	host, _, _ := net.SplitHostPort(addr) // parseFlags has validated it
	ip, err := netip.ParseAddr(host)
	return host == "localhost" || err == nil && ip.IsLoopback()
}

// Environment variables. The token has no flag, because other users of the host can see flags.
const (
	envToken = "KV_TOKEN"
	envCA    = "KV_TLS_CA"
	envCert  = "KV_TLS_CERT"
	envKey   = "KV_TLS_KEY"
)

func (f *tlsFiles) set(fs *flag.FlagSet) {
	fs.StringVar(&f.ca, "tls-ca", getenv(envCA), "use HTTPS and trust the CAs in this `file`; "+envCA+" sets the default")
	fs.StringVar(&f.cert, "tls-cert", getenv(envCert), "`file` with a client certificate to present, in addition to any token in "+envToken+"; "+envCert+" sets the default")
	fs.StringVar(&f.key, "tls-key", getenv(envKey), "`file` with the private key for -tls-cert; "+envKey+" sets the default")
}

// fill returns f with each empty field set from the environment, as for the flags of commands.
func (f *tlsFiles) fill() {
	f.ca = cmp.Or(f.ca, getenv(envCA))
	f.cert, f.key = cmp.Or(f.cert, getenv(envCert)), cmp.Or(f.key, getenv(envKey))
}

// client returns an HTTP client with the configured token and certificates, and the default URL
// scheme.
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

// bearerTransport adds the bearer token, if any, to each request.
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

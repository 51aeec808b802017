// Package secure configures TLS 1.3 for connections between nodes. Both ends authenticate, either
// with a certificate or with the cluster's key.
package secure

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
)

// Role says which end of a connection a node is.
type Role int

// The roles.
const (
	Dialer Role = iota
	Acceptor
)

// Config returns the configuration for one end of a connection, made from the program's. It looks
// up the certificate and the CAs anew each time. The program's callbacks receive ctx and raw, which
// is nil if there is no connection.
func Config(ctx context.Context, given *tls.Config, role Role, raw net.Conn) (*tls.Config, error) {
	hello := NewHello(ctx, given, raw)
	settings, err := current(hello, given)
	if err != nil {
		return nil, err
	}
	own, err := certificate(settings, hello)
	switch {
	case err != nil:
		return nil, err
	case own == nil || len(own.Certificate) == 0:
		return nil, errors.New("there is no certificate: set Certificates, GetCertificate, or GetClientCertificate")
	}
	c := settings.Clone()
	harden(c, own)
	switch {
	case settings.InsecureSkipVerify: // the program's callbacks verify
		c.ClientAuth = tls.RequireAnyClientCert
	case role == Dialer:
		// crypto/tls verifies a server only against a name, and the name of a seed is not known yet.
		c.InsecureSkipVerify, c.VerifyPeerCertificate = true, nil
		c.VerifyConnection = func(s tls.ConnectionState) (err error) {
			if s.VerifiedChains, err = verifyChains(settings, role, s.PeerCertificates); err != nil {
				return err
			}
			return runCallbacks(settings, s)
		}
	}
	return c, nil
}

// Handshake runs a TLS handshake on c, bounded by c's deadline.
func Handshake(c net.Conn, cfg *tls.Config, role Role) (*tls.Conn, error) {
	t := tls.Server(c, cfg)
	if role == Dialer {
		t = tls.Client(c, cfg)
	}
	return t, t.HandshakeContext(context.Background())
}

// harden applies the settings that are common to certificates and keys.
func harden(c *tls.Config, own *tls.Certificate) {
	c.MinVersion, c.MaxVersion = tls.VersionTLS13, tls.VersionTLS13
	c.ClientAuth = tls.RequireAndVerifyClientCert
	c.Certificates = []tls.Certificate{*own}
	c.GetCertificate, c.GetConfigForClient = nil, nil
	c.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return own, nil }
	c.NextProtos, c.ServerName = nil, "" // an eavesdropper would see them
	c.SessionTicketsDisabled, c.ClientSessionCache = true, nil
	c.DynamicRecordSizingDisabled = true
}

// current returns a copy of the settings that hold at this moment. Unless InsecureSkipVerify is set,
// the copy has both CA pools, because a nil pool would stand for the system's CAs.
func current(hello *tls.ClientHelloInfo, given *tls.Config) (*tls.Config, error) {
	c := given
	if given.GetConfigForClient != nil {
		fresh, err := given.GetConfigForClient(hello)
		if err != nil {
			return nil, err
		}
		c = cmp.Or(fresh, given)
	}
	c = c.Clone()
	// A crypto/tls client ignores GetConfigForClient, so the program can expect these to be called.
	if c.VerifyPeerCertificate == nil {
		c.VerifyPeerCertificate = given.VerifyPeerCertificate
	}
	if c.VerifyConnection == nil {
		c.VerifyConnection = given.VerifyConnection
	}
	c.RootCAs, c.ClientCAs = cmp.Or(c.RootCAs, c.ClientCAs), cmp.Or(c.ClientCAs, c.RootCAs)
	switch {
	case c.InsecureSkipVerify && c.VerifyConnection == nil && c.VerifyPeerCertificate == nil:
		return nil, errors.New("InsecureSkipVerify requires VerifyConnection or VerifyPeerCertificate; otherwise anyone could join")
	case !c.InsecureSkipVerify && c.RootCAs == nil:
		return nil, errors.New("there are no RootCAs to verify other nodes with: set RootCAs, or TLSFiles.CA")
	}
	return c, nil
}

// certificate returns this node's certificate, or nil if there is none.
func certificate(given *tls.Config, hello *tls.ClientHelloInfo) (*tls.Certificate, error) {
	switch {
	case given.GetCertificate != nil:
		own, err := given.GetCertificate(hello)
		if own != nil || err != nil {
			return own, err
		}
	case len(given.Certificates) == 0 && given.GetClientCertificate != nil:
		return given.GetClientCertificate(newRequest(hello.Context()))
	}
	if len(given.Certificates) == 0 {
		return nil, nil
	}
	return &given.Certificates[0], nil
}

// IsAlert reports whether err is a TLS failure that was detected at the given end, which is
// [LocalAlert] or [RemoteAlert].
func IsAlert(err error, where string) bool {
	op, ok := errors.AsType[*net.OpError](err)
	if ok && op.Op == where {
		return true
	}
	return where == LocalAlert && errors.As(err, new(tls.RecordHeaderError))
}

// The ends at which TLS can detect a failure.
const (
	LocalAlert  = "local error"
	RemoteAlert = "remote error"
)

// Check returns an error if the named node cannot use a TLS configuration. See [CheckName] for shared.
func Check(given *tls.Config, node, shared string) error {
	hasCallbacks := given.GetConfigForClient != nil || given.GetCertificate != nil || given.GetClientCertificate != nil
	if err := CheckLayout(); err != nil && hasCallbacks {
		return err
	}

	c, err := Config(context.Background(), given, Acceptor, nil)
	if err != nil {
		return err
	}
	leaf, err := x509.ParseCertificate(c.Certificates[0].Certificate[0])
	if err != nil {
		return err
	}
	return CheckName(leaf, node, shared)
}

// RequireShared makes a handshake with c, which must come from [Config], fail unless the peer's
// certificate has the shared name. It does nothing if that name is empty.
func RequireShared(c *tls.Config, shared string) {
	if shared == "" {
		return
	}
	verify := c.VerifyConnection
	c.VerifyConnection = func(s tls.ConnectionState) error {
		if err := CheckName(s.PeerCertificates[0], "", shared); err != nil || verify == nil {
			return err
		}
		return verify(s)
	}
}

// replacedSuffix ends the name under which a replaced node hands off its writes.
const replacedSuffix = " (replaced)"

// CheckName returns an error unless a certificate is valid for a node. It must have the node's name
// as a DNS name, possibly through a wildcard, or as a URI. If shared is not empty, it must have that
// name instead, and is then valid for every node.
func CheckName(cert *x509.Certificate, node, shared string) error {
	want := cmp.Or(shared, strings.TrimSuffix(node, replacedSuffix))
	if slices.Contains(cert.DNSNames, want) || cert.VerifyHostname(want) == nil {
		return nil
	}
	names := slices.Clone(cert.DNSNames)
	for _, uri := range cert.URIs {
		if uri.String() == want {
			return nil
		}
		names = append(names, uri.String())
	}
	if shared != "" {
		return fmt.Errorf("the certificate is for %q, not for the shared name %q", names, want)
	}
	return fmt.Errorf("the certificate is for %q, not for node %q; if all nodes share one certificate, set Config.TLSSharedName", names, want)
}

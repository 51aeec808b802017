// Package secure has the settings of TLS 1.3 for connections between nodes. Both ends prove
// who they are: with a certificate, or by knowing the cluster's key.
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

// Role is an end of a connection.
type Role int

// The two ends.
const (
	Dialer Role = iota
	Acceptor
)

// schemes are the signatures that nodes can check.
var schemes = []tls.SignatureScheme{
	tls.ECDSAWithP256AndSHA256, tls.ECDSAWithP384AndSHA384, tls.ECDSAWithP521AndSHA512, tls.Ed25519,
	tls.PSSWithSHA256, tls.PSSWithSHA384, tls.PSSWithSHA512,
}

// Config returns what one end of a connection needs, made from what the program has given
// for all of them. It looks for the certificate and the authorities anew each time.
func Config(given *tls.Config, role Role, raw net.Conn) (*tls.Config, error) {
	given, own, err := current(given, raw)
	if err != nil {
		return nil, err
	}
	c := given.Clone()
	harden(c, own)
	c.RootCAs = cmp.Or(given.RootCAs, given.ClientCAs)
	c.ClientCAs = cmp.Or(given.ClientCAs, given.RootCAs)
	switch {
	case given.InsecureSkipVerify: // the program's own functions verify
		c.ClientAuth = tls.RequireAnyClientCert
	case role == Dialer:
		c.InsecureSkipVerify = true // it would want a name, which a seed has not told yet
		c.VerifyConnection = func(s tls.ConnectionState) error {
			if err := verify(s.PeerCertificates, c); err != nil || given.VerifyConnection == nil {
				return err
			}
			return given.VerifyConnection(s)
		}
	}
	return c, nil
}

// Handshake runs TLS on a connection, whose deadline bounds it.
func Handshake(c net.Conn, cfg *tls.Config, role Role) (*tls.Conn, error) {
	t := tls.Server(c, cfg)
	if role == Dialer {
		t = tls.Client(c, cfg)
	}
	return t, t.HandshakeContext(context.Background())
}

// harden sets what is the same however the ends prove who they are.
func harden(c *tls.Config, own *tls.Certificate) {
	c.MinVersion, c.MaxVersion = tls.VersionTLS13, tls.VersionTLS13
	c.ClientAuth = tls.RequireAndVerifyClientCert
	c.Certificates = []tls.Certificate{*own}
	c.GetCertificate, c.GetConfigForClient = nil, nil
	c.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return own, nil }
	c.NextProtos, c.ServerName = nil, "" // whoever listens would see them
	c.SessionTicketsDisabled, c.ClientSessionCache = true, nil
	c.DynamicRecordSizingDisabled = true
}

// verify checks a server's certificates, but for its name.
func verify(certs []*x509.Certificate, c *tls.Config) error {
	o := x509.VerifyOptions{Roots: c.RootCAs, Intermediates: x509.NewCertPool()}
	if c.Time != nil {
		o.CurrentTime = c.Time()
	}
	for _, cert := range certs[1:] {
		o.Intermediates.AddCert(cert)
	}
	if _, err := certs[0].Verify(o); err != nil {
		return &tls.CertificateVerificationError{UnverifiedCertificates: certs, Err: err}
	}
	return nil
}

// current returns the settings that hold at this moment, and this node's certificate.
func current(given *tls.Config, raw net.Conn) (*tls.Config, *tls.Certificate, error) {
	hello := &tls.ClientHelloInfo{
		Conn: raw, SupportedVersions: []uint16{tls.VersionTLS13}, SignatureSchemes: schemes,
		SupportedCurves: []tls.CurveID{tls.X25519, tls.CurveP256, tls.CurveP384, tls.CurveP521},
		CipherSuites:    []uint16{tls.TLS_AES_128_GCM_SHA256},
	}
	if given.GetConfigForClient != nil {
		fresh, err := given.GetConfigForClient(hello)
		if err != nil {
			return nil, nil, err
		}
		given = cmp.Or(fresh, given)
	}
	own, err := certificate(given, hello)
	switch {
	case err != nil:
		return nil, nil, err
	case own == nil || len(own.Certificate) == 0:
		return nil, nil, errors.New("there is no certificate: set Certificates, GetCertificate, or GetClientCertificate")
	}
	return given, own, nil
}

func certificate(given *tls.Config, hello *tls.ClientHelloInfo) (*tls.Certificate, error) {
	switch {
	case given.GetCertificate != nil:
		own, err := given.GetCertificate(hello)
		if own != nil || err != nil {
			return own, err
		}
	case len(given.Certificates) == 0 && given.GetClientCertificate != nil:
		return given.GetClientCertificate(&tls.CertificateRequestInfo{SignatureSchemes: schemes, Version: tls.VersionTLS13})
	}
	if len(given.Certificates) == 0 {
		return nil, nil
	}
	return &given.Certificates[0], nil
}

// IsAlert reports whether TLS has refused what came: here, "local error", or on the other side,
// "remote error".
func IsAlert(err error, where string) bool {
	var op *net.OpError
	return errors.As(err, &op) && op.Op == where || where == LocalAlert && errors.As(err, new(tls.RecordHeaderError))
}

// Where TLS has refused something.
const (
	LocalAlert  = "local error"
	RemoteAlert = "remote error"
)

// Check reports why a node of a name cannot use what the program has given.
func Check(given *tls.Config, node string) error {
	given, own, err := current(given, nil)
	if err != nil {
		return err
	}
	leaf, err := x509.ParseCertificate(own.Certificate[0])
	switch {
	case err != nil:
		return err
	case given.InsecureSkipVerify && given.VerifyConnection == nil && given.VerifyPeerCertificate == nil:
		return errors.New("InsecureSkipVerify requires VerifyConnection or VerifyPeerCertificate; otherwise anyone could join")
	case !given.InsecureSkipVerify && given.RootCAs == nil && given.ClientCAs == nil:
		return errors.New("there are no RootCAs to verify other nodes with: set RootCAs, or TLSFiles.CA")
	}
	return CheckName(leaf, node)
}

// replaced ends the name of a node that hands over what it has to the one that took its place.
const replaced = " (replaced)"

// CheckName reports whether a certificate is for a node: it must have its name as a DNS name,
// where *. stands for any first part, or as a URI.
func CheckName(cert *x509.Certificate, node string) error {
	node = strings.TrimSuffix(node, replaced)
	if slices.Contains(cert.DNSNames, node) || cert.VerifyHostname(node) == nil {
		return nil
	}
	names := slices.Clone(cert.DNSNames)
	for _, uri := range cert.URIs {
		if uri.String() == node {
			return nil
		}
		names = append(names, uri.String())
	}
	return fmt.Errorf("the certificate is for %q, not for node %q", names, node)
}

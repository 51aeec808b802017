package secure

import (
	"cmp"
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"reflect"
	"runtime"
	"time"
)

// A node uses one tls.Config as both client and server, and also needs its certificate outside a
// handshake, so it calls the certificate callbacks itself.
//
// crypto/tls offers no way to give the callbacks' arguments a context, or to learn which
// configuration a ClientHelloInfo belongs to. This file reaches those unexported fields through
// reflection.

// CheckLayout returns an error if crypto/tls lacks a private field that this file uses. Without
// those fields, callbacks would get no context, and a clone's client checks would be ignored.
func CheckLayout() error {
	return cmp.Or(
		checkField[tls.ClientHelloInfo, *tls.Config]("config"),
		checkField[tls.ClientHelloInfo, context.Context]("ctx"),
		checkField[tls.CertificateRequestInfo, context.Context]("ctx"),
	)
}

// checkField returns an error unless the struct S has the named field, of type T.
func checkField[S, T any](name string) error {
	in, want := reflect.TypeFor[S](), reflect.TypeFor[T]()
	if f, _ := in.FieldByName(name); f.Type != want {
		return fmt.Errorf("unsupported version of Go (%s): %v has no field %s of type %v; "+
			"upgrade scuttlebutt, or build with the Go version in its go.mod", runtime.Version(), in, name, want)
	}
	return nil
}

// schemes are the signature schemes that nodes support.
var schemes = []tls.SignatureScheme{
	tls.ECDSAWithP256AndSHA256, tls.ECDSAWithP384AndSHA384, tls.ECDSAWithP521AndSHA512, tls.Ed25519,
	tls.PSSWithSHA256, tls.PSSWithSHA384, tls.PSSWithSHA512,
}

// NewHello returns a ClientHelloInfo to pass to the certificate callbacks of c. It describes the
// ClientHello of a node. If conn is nil, Conn is a closed connection with unspecified addresses.
func NewHello(ctx context.Context, c *tls.Config, conn net.Conn) *tls.ClientHelloInfo {
	if conn == nil {
		conn = closedConn{&net.TCPAddr{IP: net.IPv4zero}, &net.TCPAddr{IP: net.IPv4zero}}
	}
	hello := &tls.ClientHelloInfo{
		Conn: conn, SupportedVersions: []uint16{tls.VersionTLS13}, SignatureSchemes: schemes,
		SupportedCurves: []tls.CurveID{tls.X25519, tls.CurveP256, tls.CurveP384, tls.CurveP521},
		CipherSuites:    []uint16{tls.TLS_AES_128_GCM_SHA256},
	}
	*field[context.Context](hello, "ctx") = ctx
	*field[*tls.Config](hello, "config") = c
	return hello
}

// newRequest returns the argument for GetClientCertificate.
func newRequest(ctx context.Context) *tls.CertificateRequestInfo {
	request := &tls.CertificateRequestInfo{SignatureSchemes: schemes, Version: tls.VersionTLS13}
	*field[context.Context](request, "ctx") = ctx
	return request
}

// ConfigOf returns the configuration of the server or node that received hello, or nil if it is
// unknown.
func ConfigOf(hello *tls.ClientHelloInfo) *tls.Config {
	if hello == nil {
		return nil
	}
	return *field[*tls.Config](hello, "config")
}

// Redirect returns a copy of hello that the configuration c appears to have received.
func Redirect(hello *tls.ClientHelloInfo, c *tls.Config) *tls.ClientHelloInfo {
	if hello == nil {
		return nil
	}
	redirected := *hello
	*field[*tls.Config](&redirected, "config") = c
	return &redirected
}

// field returns the address of the named field of the struct that p points to. If there is no such
// field of type T, it returns the address of a new zero value.
func field[T any](p any, name string) *T {
	f := reflect.ValueOf(p).Elem().FieldByName(name)
	if !f.IsValid() || f.Type() != reflect.TypeFor[T]() {
		return new(T)
	}
	return (*T)(f.Addr().UnsafePointer())
}

// closedConn stands in for the connection when a callback runs outside a handshake.
type closedConn struct{ local, remote net.Addr }

func (c closedConn) LocalAddr() net.Addr            { return c.local }
func (c closedConn) RemoteAddr() net.Addr           { return c.remote }
func (closedConn) Read([]byte) (int, error)         { return 0, net.ErrClosed }
func (closedConn) Write([]byte) (int, error)        { return 0, net.ErrClosed }
func (closedConn) Close() error                     { return nil }
func (closedConn) SetDeadline(time.Time) error      { return nil }
func (closedConn) SetReadDeadline(time.Time) error  { return nil }
func (closedConn) SetWriteDeadline(time.Time) error { return nil }

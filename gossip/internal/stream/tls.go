package stream

import (
	"bufio"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"sync"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/certs/secure"
)

// rekeyBytes is how many bytes are encrypted with one key in one direction.
const rekeyBytes = 64 << 30

// A tunnel is TLS on top of a connection. It collects the records in a buffer instead of writing
// them, so that they can be written like any other frames, including without blocking.
type tunnel struct {
	*tls.Conn
	records *recordConn
}

// recordConn is the connection underneath TLS.
type recordConn struct {
	net.Conn
	in io.Reader // reads from Conn

	mu       sync.Mutex // the reading side of TLS may also write
	buffered bool       // collect writes in out; false during the TLS handshake, and in a call
	out      []byte
}

// Read implements net.Conn.
func (w *recordConn) Read(b []byte) (int, error) { return w.in.Read(b) }

// Write implements net.Conn.
func (w *recordConn) Write(b []byte) (int, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if !w.buffered {
		return w.Conn.Write(b)
	}
	w.out = append(w.out, b...)
	return len(b), nil
}

// encrypt returns the TLS records for frames, whose memory it reuses in the next call.
func (t *tunnel) encrypt(frames []byte) ([]byte, error) {
	_, err := t.Conn.Write(frames)
	t.records.mu.Lock()
	defer t.records.mu.Unlock()
	sealed := t.records.out
	t.records.out = reuse(frames)
	return sealed, err
}

// writeThrough makes writes to the tunnel go straight to the connection.
func (t *tunnel) writeThrough() {
	t.records.mu.Lock()
	defer t.records.mu.Unlock()
	t.records.buffered, t.records.out = false, nil
}

// startTLS runs a TLS handshake. All later traffic goes through the tunnel.
func (c *conn) startTLS(cfg *tls.Config, role secure.Role) error {
	w := &recordConn{Conn: c.Conn, in: c.in}
	_ = c.SetWriteDeadline(time.Now().Add(c.timeout))
	t, err := secure.Handshake(w, cfg, role)
	if err != nil {
		return err
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.buffered = true
	c.tunnel, c.in = &tunnel{t, w}, bufio.NewReaderSize(t, c.in.Size())
	return nil
}

// startCertificateTLS starts TLS in which both ends present their certificates.
func (hs *handshake) startCertificateTLS(role secure.Role) error {
	ctx, cancel := context.WithTimeout(hs.ctx, hs.cfg.Timeout)
	defer cancel()
	cfg, err := secure.Config(ctx, hs.cfg.TLS, role, hs.conn.Conn)
	if err != nil {
		return fmt.Errorf("%w: cannot load this node's TLS configuration: %w", ErrCertificate, err)
	}
	secure.RequireShared(cfg, hs.cfg.TLSSharedName)
	hs.conn.certified = true
	if err := hs.conn.startTLS(cfg, role); err != nil {
		return wrapTLSError(hs.authError(), err)
	}
	hs.conn.identity = secure.NewPeer(hs.cfg.TLS, role, hs.conn.tunnel.Conn)
	return nil
}

// startKeyTLS starts TLS in which both ends prove that they have a key.
func (hs *handshake) startKeyTLS(keys keyList, role secure.Role) error {
	cfg, err := hs.keyCerts.Config(keys, role, &hs.conn.key)
	if err != nil {
		return fmt.Errorf("stream: %w", err)
	}
	return wrapTLSError(hs.authError(), hs.conn.startTLS(cfg, role))
}

// authError returns the sentinel error for a TLS authentication failure.
func (hs *handshake) authError() error {
	if hs.conn.certified {
		return ErrCertificate
	}
	return ErrKey
}

// wrapTLSError wraps an error of a TLS handshake in reason, unless it is only a network failure.
func wrapTLSError(reason, err error) error {
	switch {
	case err == nil || errors.Is(err, os.ErrDeadlineExceeded) || errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF):
		return err
	case secure.IsAlert(err, secure.RemoteAlert):
		return fmt.Errorf("%w: the peer rejected this node's credentials: %w", reason, err)
	case !secure.IsAlert(err, secure.LocalAlert) && errors.As(err, new(*net.OpError)):
		return err
	}
	return fmt.Errorf("%w: %w", reason, err)
}

// checkCertificate returns an error if the peer's certificate is not valid for the name that it
// claims, or for the shared name if there is one.
func (c *conn) checkCertificate(name, shared string) error {
	leaf := c.tunnel.ConnectionState().PeerCertificates[0]
	if err := secure.CheckName(leaf, name, shared); err != nil {
		return fmt.Errorf("%w: %w", ErrCertificate, err)
	}
	return nil
}

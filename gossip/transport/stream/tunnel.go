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

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/secure"
)

// A tunnel is TLS on top of a connection. It collects the records in a buffer instead of writing
// them, so that they can be written like any other frames, including without blocking.
type tunnel struct {
	*tls.Conn
	wire *wire
}

// recordConn is the connection underneath TLS.
type wire struct {
	net.Conn
	in io.Reader // reads from Conn

	mu     sync.Mutex // the reading side of TLS may also write
	gather bool       // collect writes in out; false during the handshake
	out    []byte
}

// Read implements net.Conn.
func (w *wire) Read(b []byte) (int, error) { return w.in.Read(b) }

// Write implements net.Conn.
func (w *wire) Write(b []byte) (int, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if !w.gather {
		return w.Conn.Write(b)
	}
	w.out = append(w.out, b...)
	return len(b), nil
}

// encrypt returns the TLS records for frames, whose memory it reuses in the next call.
func (t *tunnel) seal(frames []byte) ([]byte, error) {
	_, err := t.Conn.Write(frames)
	t.wire.mu.Lock()
	defer t.wire.mu.Unlock()
	sealed := t.wire.out
	t.wire.out = keep(frames)
	return sealed, err
}

// startTLS runs a TLS handshake. All later traffic goes through the tunnel.
func (c *conn) dig(cfg *tls.Config, role secure.Role) error {
	w := &wire{Conn: c.Conn, in: c.in}
	_ = c.SetWriteDeadline(time.Now().Add(c.timeout))
	t, err := secure.Handshake(w, cfg, role)
	if err != nil {
		return err
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.gather = true
	c.tunnel, c.in = &tunnel{t, w}, bufio.NewReaderSize(t, readBuffer)
	return nil
}

// startCertificateTLS starts TLS in which both ends present their certificates.
func (g *greeting) digCertified(role secure.Role) error {
	ctx, cancel := context.WithTimeout(g.ctx, g.cfg.Timeout)
	defer cancel()
	cfg, err := secure.Config(ctx, g.cfg.TLS, role, g.conn.Conn)
	if err != nil {
		return fmt.Errorf("%w: cannot load this node's TLS configuration: %w", ErrCertificate, err)
	}
	g.conn.certified = true
	if err := g.conn.dig(cfg, role); err != nil {
		return refusal(g.reason(), err)
	}
	g.conn.identity = secure.NewPeer(g.cfg.TLS, role, g.conn.tunnel.Conn)
	return nil
}

// startKeyTLS starts TLS in which both ends prove that they have a key.
func (g *greeting) digKeyed(keys keyList, role secure.Role) error {
	cfg, err := secure.KeyConfig(keys, role, &g.conn.key)
	if err != nil {
		return fmt.Errorf("stream: %w", err)
	}
	return refusal(g.reason(), g.conn.dig(cfg, role))
}

// authError returns the sentinel error for a TLS authentication failure.
func (g *greeting) reason() error {
	if g.conn.certified {
		return ErrCertificate
	}
	return ErrKey
}

// wrapTLSError wraps an error of a TLS handshake in reason, unless it is only a network failure.
func refusal(reason, err error) error {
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
// claims.
func (c *conn) checkCertificate(name string) error {
	leaf := c.tunnel.ConnectionState().PeerCertificates[0]
	if err := secure.CheckName(leaf, name); err != nil {
		return fmt.Errorf("%w: %w", ErrCertificate, err)
	}
	return nil
}

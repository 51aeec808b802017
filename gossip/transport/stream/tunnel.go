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

// A tunnel is TLS on a connection. What it makes of frames is gathered first, and then written
// as frames are that need no TLS: at once, as far as there is room.
type tunnel struct {
	*tls.Conn
	wire *wire
}

// wire is the connection as TLS sees it.
type wire struct {
	net.Conn
	in io.Reader // of Conn

	mu     sync.Mutex // who reads may have to say something, too
	gather bool       // else it is written: during the handshake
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

// seal returns what frames are on the wire, and keeps their memory for the next.
func (t *tunnel) seal(frames []byte) ([]byte, error) {
	_, err := t.Conn.Write(frames)
	t.wire.mu.Lock()
	defer t.wire.mu.Unlock()
	sealed := t.wire.out
	t.wire.out = keep(frames)
	return sealed, err
}

// dig runs a TLS handshake on a connection. All that follows goes through the tunnel.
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

// digCertified has both ends show their certificates.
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

// digKeyed has both ends show that they have a key.
func (g *greeting) digKeyed(keys keyList, role secure.Role) error {
	cfg, err := secure.KeyConfig(keys, role, &g.conn.key)
	if err != nil {
		return fmt.Errorf("stream: %w", err)
	}
	return refusal(g.reason(), g.conn.dig(cfg, role))
}

// reason is what it comes from when TLS refuses the other side.
func (g *greeting) reason() error {
	if g.conn.certified {
		return ErrCertificate
	}
	return ErrKey
}

// refusal is err, from a TLS handshake, with what it comes from: reason, unless the connection
// just ended.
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

// checkCertificate reports whether the other side may have the name that it gives.
func (c *conn) checkCertificate(name string) error {
	leaf := c.tunnel.ConnectionState().PeerCertificates[0]
	if err := secure.CheckName(leaf, name); err != nil {
		return fmt.Errorf("%w: %w", ErrCertificate, err)
	}
	return nil
}

package swim

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"os"
	"syscall"

	"github.com/hashicorp/memberlist"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/secure"
)

// tlsFirst is the first byte of a TLS connection.
const tlsFirst = 22

// handshake runs TLS on the connection, within its deadline, and begins a session.
func (x *exchange) handshake(given *tls.Config) error {
	role := secure.Acceptor
	if x.dialed {
		role = secure.Dialer
	}
	ctx, cancel := context.WithTimeout(x.s.ctx, x.s.timeout)
	defer cancel()
	cfg, err := secure.Config(ctx, given, role, x.conn)
	if err != nil {
		return fmt.Errorf("%w: cannot load this node's TLS configuration: %w", errCertificate, err)
	}
	x.s.monitor.look(cfg)
	if !x.s.legacy {
		cfg.NextProtos = []string{sessionProtocol}
	}
	c, err := secure.Handshake(x.conn, cfg, role)
	if err != nil {
		if isHangup(err) || errors.Is(err, os.ErrDeadlineExceeded) || errors.Is(err, net.ErrClosed) {
			return err
		}
		return fmt.Errorf("%w: %w", errCertificate, err)
	}
	x.tls = c
	return x.beginSession(secure.NewPeer(given, role, c))
}

// isHangup reports whether err means that the peer closed the connection.
func isHangup(err error) bool {
	return errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) || errors.Is(err, syscall.ECONNRESET) || errors.Is(err, syscall.EPIPE)
}

// dialSecure connects, using TLS if this node has a certificate. A peer that has only keys hangs up
// on TLS, so a node that also has keys then connects again without it.
func (s *sockets) dialSecure(connect func() (*exchange, error)) (*exchange, error) {
	x, err := connect()
	if err != nil || s.tls == nil {
		return x, err
	}
	err = x.handshake(s.tls)
	if err == nil {
		return x, nil
	}
	_ = x.Close()
	if isHangup(err) && s.envelope.hasKeys() {
		return connect()
	}
	if errors.Is(err, errCertificate) { // otherwise the peer did not answer in time
		s.reject(x.RemoteAddr(), err)
	}
	return nil, fmt.Errorf("swim: %w", err)
}

// sendPacket encrypts a memberlist message and sends it. If the receiver has a certificate, the
// message waits for a session, and is lost if none can be established.
func (s *sockets) sendPacket(msg []byte, to memberlist.Address) error {
	var incarnation []byte // nil means any process at the address
	isReply := to.Name == "" || isAnswer(msg)
	if !isReply {
		incarnation = s.processNamed(to.Name)
	}
	if s.sessions == nil {
		return s.write(s.envelope.packet(markPacket(msg, incarnation)), to.Addr)
	}
	theirs := s.packetKeyNamed(to.Name)
	if theirs == nil && s.envelope.hasKeys() {
		return s.write(s.envelope.packet(markPacket(msg, incarnation)), to.Addr)
	}
	addr, err := netip.ParseAddrPort(to.Addr)
	if err != nil {
		return err
	}
	return s.sessions.with(contact{addr, incarnation}, func(via *session) error {
		switch {
		case !via.isLegacy():
			return s.write(via.seal(s.envelope, msg), to.Addr)
		case isReply:
			return s.write(s.envelope.seal(msg, s.packetKeys.forAnswer(addr)), to.Addr)
		case theirs == nil:
			return nil // lost; memberlist would not suspect the peer after an error
		}
		return s.write(s.envelope.seal(markPacket(msg, incarnation), s.packetKeys.forMessage(theirs, expectsReply(msg))), to.Addr)
	})
}

// openPacket returns a copy of the message in a packet.
func (s *sockets) openPacket(b []byte, from netip.AddrPort) ([]byte, error) {
	if s.sessions != nil {
		if msg, ok := s.sessions.open(s.envelope, b); ok {
			return msg, nil
		}
	}
	msg, key, err := s.envelope.openPacket(b, s.packetKeys.list()...)
	if err != nil {
		return nil, err
	}
	if key != nil {
		if !s.sessions.admitsLegacy(from) {
			return nil, errNoSession
		}
		s.packetKeys.heard(from, key)
	}
	return unmarkPacket(msg, s.incarnation)
}

var _ net.Conn = (*exchange)(nil)

package swim

import (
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

// tlsFirst is the first byte of a connection that begins with TLS.
const tlsFirst = 22

// secure runs TLS on a connection of membership, within the connection's deadline.
func (x *exchange) secure(given *tls.Config) error {
	role := secure.Acceptor
	if x.dialled {
		role = secure.Dialer
	}
	cfg, err := secure.Config(given, role, x.conn)
	if err != nil {
		return fmt.Errorf("%w: cannot load this node's certificate: %w", errCertificate, err)
	}
	x.s.own.look(cfg)
	c, err := secure.Handshake(x.conn, cfg, role)
	if err != nil {
		if isCutOff(err) || errors.Is(err, os.ErrDeadlineExceeded) || errors.Is(err, net.ErrClosed) {
			return err
		}
		return fmt.Errorf("%w: %w", errCertificate, err)
	}
	x.tls = c
	return nil
}

// isCutOff reports whether the other side has closed a connection without a word.
func isCutOff(err error) bool {
	return errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) || errors.Is(err, syscall.ECONNRESET) || errors.Is(err, syscall.EPIPE)
}

// dialSecure connects with TLS, if this node has certificates. With keys, too, it may be that the
// other side has only those: then it closes the connection.
func (s *sockets) dialSecure(connect func() (*exchange, error)) (*exchange, error) {
	x, err := connect()
	if err != nil || s.tls == nil {
		return x, err
	}
	err = x.secure(s.tls)
	if err == nil {
		return x, nil
	}
	_ = x.Close()
	if isCutOff(err) && s.envelope.hasKeys() {
		return connect()
	}
	if errors.Is(err, errCertificate) { // else there was no answer, or none in time
		s.refuse(x.RemoteAddr(), err)
	}
	return nil, fmt.Errorf("swim: %w", err)
}

// sealPacket returns a message of memberlist's as it is sent to who has a name there.
func (s *sockets) sealPacket(msg []byte, to memberlist.Address) ([]byte, error) {
	answer := to.Name == "" || isAnswer(msg)
	sealed := msg
	if !answer {
		sealed = markPacket(msg, s.processNamed(to.Name))
	}
	if s.packetKeys == nil {
		return s.envelope.packet(sealed), nil
	}
	theirs := s.packetKeyNamed(to.Name)
	switch {
	case theirs == nil && s.envelope.hasKeys():
		return s.envelope.packet(sealed), nil
	case answer:
		addr, err := netip.ParseAddrPort(to.Addr)
		return s.envelope.seal(sealed, s.packetKeys.forAnswer(addr)), err
	case theirs == nil:
		return nil, errNoPacketKey
	}
	return s.envelope.seal(sealed, s.packetKeys.forMessage(theirs, isQuestion(msg))), nil
}

var _ net.Conn = (*exchange)(nil)

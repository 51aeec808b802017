package swim

import (
	"bytes"
	"cmp"
	"context"
	"crypto/cipher"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"slices"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/secure"
)

// A Session holds the keys with which two processes that have certificates encrypt their packets.
// Every membership connection establishes one. Both ends export the keys from the TLS handshake, so
// no key is ever sent, and each packet can be traced to the certificate of its sender.
//
// After the handshake, each end sends an introduction. The dialer does not wait for the acceptor's,
// so a session costs no extra round trip.
//
//	introduction  hash of the cluster name (8 bytes), session ID (4), incarnation (16), IP (16), port (2)
//
// A peer of release 81a32fe does not negotiate [Protocol]. Its session is a legacy one, which has
// no keys and records only that its certificate is valid. See [PacketKeys].
type session struct {
	peer    *secure.Peer
	started time.Time
	id      uint32 // in incoming packets
	in, out cipher.AEAD

	// These fields do not change once the session is established.
	contact  contact // the peer's advertised address and its process
	remoteID uint32  // in outgoing packets

	// Guarded by Sessions.mu.
	expires time.Time // the end of the lease; no packet passes afterward
	retired bool      // not used for sending
}

const (
	sessionProtocol = "scuttlebutt/1"
	sessionExporter = "EXPORTER-scuttlebutt packet keys 1"
	sessionFormat   = 2 // in place of sealFormat
	sessionIDBytes  = 4

	clusterHashBytes  = 8
	introductionBytes = clusterHashBytes + sessionIDBytes + incarnationBytes + 16 + 2
)

var errNoSession = errors.New("the packet does not belong to a session with a verified peer")

func (s *session) isLegacy() bool { return s.in == nil }

// seal returns the packet for a message. It omits memberlist's checksum to make room for the ID.
func (s *session) seal(e *envelope, msg []byte) []byte {
	if len(msg) > markBytes && msg[0] == typeChecksum {
		msg = msg[markBytes:]
	}
	b := make([]byte, 0, e.overhead()+sessionIDBytes+len(msg))
	b = binary.BigEndian.AppendUint32(append(append(b, e.label...), sessionFormat), s.remoteID)
	return s.out.Seal(b, nil, msg, e.cluster)
}

// open returns the message in a packet, and reports whether the packet belongs to a current session.
func (t *sessions) open(e *envelope, packet []byte) ([]byte, bool) {
	b, ok := bytes.CutPrefix(packet, e.label)
	if !ok || len(b) <= encryptionBytes+sessionIDBytes || b[0] != sessionFormat {
		return nil, false
	}
	s := t.find(binary.BigEndian.Uint32(b[1:]))
	if s == nil {
		return nil, false
	}
	msg, err := s.in.Open(nil, nil, b[1+sessionIDBytes:], e.cluster)
	return msg, err == nil
}

// Begin derives the keys of a session after the TLS handshake on c. A dialer also introduces itself
// to target. Unless the returned session is nil, the caller must pass it to Finish before it reads
// from c.
func (x *exchange) beginSession(peer *secure.Peer) error {
	s := &session{peer: peer, started: time.Now(), contact: x.target}
	state := x.tls.ConnectionState()
	if state.NegotiatedProtocol != sessionProtocol {
		if x.dialed { // an incoming connection does not reveal the peer's address
			x.s.sessions.establish(s)
		}
		return nil
	}
	keys, err := state.ExportKeyingMaterial(sessionExporter, x.s.envelope.cluster, 2*packetKeyBytes)
	if err != nil {
		return err
	}
	s.in, s.out = newPacketKey(keys[:packetKeyBytes]).seal, newPacketKey(keys[packetKeyBytes:]).seal
	x.session = s
	if !x.dialed {
		return nil
	}
	s.in, s.out = s.out, s.in
	x.s.sessions.register(s)
	_ = x.introduce(s) // if the peer has refused this node's certificate, the next read says so
	return nil
}

// Finish reads the peer's introduction and establishes the session. An acceptor also introduces
// itself.
func (x *exchange) finishSession() error {
	s := x.session
	if s == nil {
		return nil
	}
	x.session = nil
	b := make([]byte, introductionBytes)
	if _, err := io.ReadFull(x.tls, b); err != nil {
		return err
	}
	b, ok := bytes.CutPrefix(b, clusterHash(x.s.envelope))
	if !ok {
		return errLabel
	}
	s.remoteID, b = binary.BigEndian.Uint32(b), b[sessionIDBytes:]
	s.contact.process, b = b[:incarnationBytes], b[incarnationBytes:]
	s.contact.addr = netip.AddrPortFrom(netip.AddrFrom16([16]byte(b)).Unmap(), binary.BigEndian.Uint16(b[16:]))
	if x.dialed {
		x.s.sessions.establish(s)
		return nil
	}
	x.s.sessions.register(s)
	x.s.sessions.establish(s)
	return x.introduce(s)
}

func (x *exchange) introduce(s *session) error {
	ip := x.s.addr.Addr().As16()
	b := slices.Concat(clusterHash(x.s.envelope), binary.BigEndian.AppendUint32(nil, s.id), x.s.incarnation, ip[:])
	_, err := x.tls.Write(binary.BigEndian.AppendUint16(b, x.s.addr.Port()))
	return err
}

func clusterHash(e *envelope) []byte {
	sum := sha256.Sum256(e.cluster)
	return sum[:clusterHashBytes]
}

// dialSession opens a membership connection only to establish a session.
func (s *sockets) dialSession(ctx context.Context, to contact) error {
	deadline := time.Now().Add(s.timeout)
	ctx, cancel := context.WithDeadline(ctx, deadline)
	defer cancel()
	c, err := s.dial(ctx, to.addr.String())
	if err != nil {
		return err
	}
	x := &exchange{conn: c, dialed: true, target: to}
	defer func() { _ = x.Close() }() // nothing remains to be read
	if err = cmp.Or(c.SetDeadline(deadline), x.handshake(s.tls)); err == nil {
		err = x.finishSession()
	}
	if errors.Is(err, errCertificate) || secure.IsAlert(err, secure.RemoteAlert) {
		s.reject(c.RemoteAddr(), err)
	}
	if err != nil {
		return fmt.Errorf("swim: session with %s: %w", to.addr, err)
	}
	return nil
}

package stream

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"crypto/subtle"
	"errors"
	"fmt"
	"io"
	"net"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/certs/secure"
)

// First is the first byte sent on every link. No memberlist connection starts with it, so the two
// protocols can share a port.
const First byte = 0xB5

// FirstCall is the first byte that the dialer of a call sends, in place of [First]. It lets the acceptor
// tell calls from links before the handshake.
const FirstCall byte = 0xB6

const (
	version         = 1
	plainMode       = 0
	keyMode         = 1
	certificateMode = 2
	prefaceBytes    = 3 + nonceBytes
	nonceBytes      = 32
	maxHello        = 1 << 10 // more than any hello needs
)

type (
	nonce    [nonceBytes]byte
	instance [16]byte // identifies an incarnation of a node
)

// newNonce returns a nonce that is random except for the marks at its end.
func newNonce(c *Config) (n nonce) {
	_, _ = rand.Read(n[:]) // never fails
	tlsMark := keyMark
	if c.TLS != nil {
		tlsMark = certificateMark
	}
	copy(n[patchMarkAt:], patchMark+tlsMark+heartbeatMark)
	return n
}

// A nonce ends with three marks: patchMark, keyMark or certificateMark, and heartbeatMark. This
// package reads only certificateMark. Releases up to 0.13 need all three to form a link, over
// which they can learn why they are refused.
const (
	patchMark       = "\x00hd1"
	keyMark         = "\x00tls 1k"
	certificateMark = "\x00tls 1c"
	heartbeatMark   = "\x00beats 1"

	tlsMarkAt   = nonceBytes - len(heartbeatMark) - len(certificateMark)
	patchMarkAt = tlsMarkAt - len(patchMark)
)

// hasCertificate reports whether the sender of a nonce has a certificate.
func (n nonce) hasCertificate() bool { return bytes.HasPrefix(n[tlsMarkAt:], []byte(certificateMark)) }

// hello is the message with which each end identifies itself.
type hello struct {
	cluster, from, to string
	instance          instance
	echo              nonce
	call              bool // the dialer opens a call; unlike FirstCall, this is authenticated
}

// callMark ends the hello of the dialer of a call.
const callMark = 1

func (h hello) encode() []byte {
	b := make([]byte, 0, 4+len(h.cluster)+len(h.from)+len(h.to)+len(h.instance)+len(h.echo))
	for _, s := range []string{h.cluster, h.from, h.to} {
		b = append(append(b, byte(len(s))), s...)
	}
	b = append(append(b, h.instance[:]...), h.echo[:]...)
	if h.call {
		b = append(b, callMark)
	}
	return b
}

func decodeHello(b []byte) (h hello, ok bool) {
	for _, s := range []*string{&h.cluster, &h.from, &h.to} {
		if len(b) == 0 || len(b) < 1+int(b[0]) {
			return hello{}, false
		}
		*s, b = string(b[1:1+b[0]]), b[1+b[0]:]
	}
	size := len(h.instance) + len(h.echo)
	h.call = len(b) == size+1 && b[size] == callMark
	validSize := len(b) == size || h.call
	validNames := h.from != "" && len(h.from) <= maxName && len(h.to) <= maxName
	if !validSize || !validNames {
		return hello{}, false
	}
	copy(h.instance[:], b)
	copy(h.echo[:], b[len(h.instance):])
	return h, true
}

// handshake is the state of one end during a handshake.
type handshake struct {
	ctx          context.Context // for the callbacks of Config.TLS
	cfg          *Config
	keys         keyList
	keyCerts     *secure.KeyCertificates
	self         instance
	mine, theirs nonce
	conn         *conn
	call         bool // the connection is a call, not a link
}

// noMode means that the two ends have no mode in common.
const noMode = 0xFF

// preferredMode returns the mode that this node proposes, chosen so that peers that support only
// one mode can accept it.
func (hs *handshake) preferredMode() byte {
	if len(hs.keys) == 0 {
		return certificateMode
	}
	return modeOf(hs.keys[0])
}

// chooseMode returns the mode in which to answer a dialer.
func (hs *handshake) chooseMode(theirs byte) byte {
	switch {
	case hs.cfg.TLS != nil && (theirs == certificateMode || hs.theirs.hasCertificate()):
		return certificateMode
	case len(hs.keys.forMode(theirs)) > 0:
		return theirs
	}
	return noMode
}

// newHandshake prepares the handshake of a link.
func (l *Links) newHandshake(raw net.Conn, dialed bool) *handshake {
	return l.handshakeOn(l.ctx, &conn{Conn: raw, dialed: dialed, in: bufio.NewReaderSize(raw, readBuffer)})
}

// newCallHandshake prepares the handshake of a call.
func (l *Links) newCallHandshake(ctx context.Context, raw net.Conn, dialed bool) *handshake {
	hs := l.handshakeOn(ctx, &conn{Conn: raw, dialed: dialed, in: bufio.NewReaderSize(raw, callReadBuffer)})
	hs.call = true
	return hs
}

func (l *Links) handshakeOn(ctx context.Context, c *conn) *handshake {
	c.timeout = l.cfg.Timeout
	limit := time.Now().Add(l.cfg.Timeout)
	c.readEnd.Store(limit.UnixNano())
	_ = c.SetDeadline(limit)
	l.mu.Lock()
	defer l.mu.Unlock()
	return &handshake{ctx: ctx, cfg: &l.cfg, keys: l.keys, keyCerts: l.keyCerts, self: l.instance, mine: newNonce(&l.cfg), conn: c}
}

// dial runs the dialer's side of a handshake. The other end must be peer.
func (hs *handshake) dial(peer string) (*conn, error) {
	frame, err := hs.requestHello()
	if err != nil {
		return nil, err
	}
	h, err := hs.checkHello(frame)
	if err == nil && !hs.isExpected(peer, h) {
		return nil, errWrongPeer // send no hello, so that it cannot mistake this node for its own peer
	}
	hs.sendHello(peer) // even after an error, so that both ends learn the cause
	if err := hs.conn.flush(); err != nil {
		return nil, err
	}
	switch {
	case err != nil:
		return nil, err
	case h.from != peer || h.to != "" || h.call:
		return nil, errWrongPeer
	}
	return hs.finish(h)
}

// isExpected reports whether a hello can come from the peer that was dialed.
func (hs *handshake) isExpected(peer string, h hello) bool {
	if hs.cfg.Expect == nil {
		return true
	}
	want, ok := hs.cfg.Expect(peer)
	return !ok || h.instance == want
}

// Check reports whether a newly dialed connection leads to a node of this cluster, whatever its
// name. It runs part of a handshake, takes at most Config.Timeout, and closes the connection. It
// returns nil on success. Otherwise the error wraps [ErrKey], [ErrCluster], or [ErrCertificate], or
// describes a network or protocol failure.
func (l *Links) Check(raw net.Conn) error {
	defer raw.Close()
	hs := l.newHandshake(raw, true)
	frame, err := hs.requestHello()
	if err != nil {
		return err
	}
	_, err = hs.checkHello(frame)
	return err
}

// requestHello exchanges prefaces, sets up TLS if the mode needs it, and returns the acceptor's
// hello.
func (hs *handshake) requestHello() ([]byte, error) {
	hs.sendPreface(hs.preferredMode())
	if err := hs.conn.flush(); err != nil {
		return nil, err
	}
	mode, err := hs.readPreface()
	if err != nil {
		return nil, err
	}
	hs.keys = hs.keys.forMode(mode)
	switch {
	case mode == certificateMode && hs.cfg.TLS != nil:
		err = hs.startCertificateTLS(secure.Dialer)
	case len(hs.keys) == 0:
		err = hs.mismatch(mode)
	case mode == keyMode:
		err = hs.startKeyTLS(hs.keys, secure.Dialer)
	}
	if err != nil {
		return nil, err
	}
	frame, err := hs.conn.readFrame(maxHello)
	if secure.IsAlert(err, secure.RemoteAlert) { // the acceptor checks the dialer's certificate last
		err = wrapTLSError(hs.authError(), err)
	}
	return frame, truncatedAsMalformed(err)
}

// accept runs the acceptor's side of a handshake.
func (hs *handshake) accept() (*conn, error) {
	mode, err := hs.readPreface()
	if err != nil {
		return nil, err
	}
	chosen := hs.chooseMode(mode)
	if chosen == noMode { // reply anyway, so that the dialer learns the cause
		hs.sendPreface(hs.preferredMode())
		_ = hs.conn.flush()
		return nil, hs.mismatch(mode)
	}
	hs.sendPreface(chosen)
	if err := hs.protect(chosen); err != nil {
		return nil, err
	}
	hs.sendHello("")
	if err := hs.conn.flush(); err != nil {
		return nil, err
	}
	h, err := hs.readHello()
	switch {
	case err != nil:
		return nil, err
	case h.call != hs.call:
		return nil, errMalformed
	case h.to != hs.cfg.Name:
		return nil, errWrongPeer
	case h.from == hs.cfg.Name:
		return nil, errSelf
	}
	return hs.finish(h)
}

// protect sets up the acceptor's encryption for the chosen mode.
func (hs *handshake) protect(mode byte) error {
	if mode == plainMode {
		return nil
	}
	if err := hs.conn.flush(); err != nil {
		return err
	}
	if mode == certificateMode {
		return hs.startCertificateTLS(secure.Acceptor)
	}
	return hs.startKeyTLS(hs.keys.forMode(mode), secure.Acceptor)
}

// mismatch returns the error for a peer that proposes an unusable mode.
func (hs *handshake) mismatch(theirs byte) error {
	switch {
	case theirs == certificateMode:
		return fmt.Errorf("%w: the peer requires a certificate, and this node has none", ErrCertificate)
	case len(hs.keys) == 0 && hs.cfg.TLS != nil:
		return fmt.Errorf("%w: the peer has no certificate", ErrCertificate)
	}
	return ErrKey
}

// first returns the first byte that the dialer or the acceptor sends.
func (hs *handshake) first(ofDialer bool) byte {
	if hs.call && ofDialer {
		return FirstCall
	}
	return First
}

func (hs *handshake) sendPreface(mode byte) {
	hs.conn.buf = append(append(hs.conn.buf, hs.first(hs.conn.dialed), version, mode), hs.mine[:]...)
}

func (hs *handshake) readPreface() (mode byte, err error) {
	var b [prefaceBytes]byte
	if _, err := io.ReadFull(hs.conn.in, b[:]); err != nil {
		return 0, err
	}
	if b[0] != hs.first(!hs.conn.dialed) || b[1] != version || b[2] > certificateMode {
		return 0, errMalformed
	}
	hs.theirs = nonce(b[3:])
	return b[2], nil
}

func (hs *handshake) sendHello(to string) {
	hs.conn.appendFrame(hello{hs.cfg.Cluster, cmp.Or(hs.cfg.claimedName, hs.cfg.Name), to, hs.self, hs.theirs, hs.call && hs.conn.dialed}.encode())
}

func (hs *handshake) readHello() (hello, error) {
	b, err := hs.conn.readFrame(maxHello)
	if err != nil {
		return hello{}, truncatedAsMalformed(err)
	}
	return hs.checkHello(b)
}

// truncatedAsMalformed converts io.ErrUnexpectedEOF to errMalformed, because a corrupted length
// looks like a truncated frame.
func truncatedAsMalformed(err error) error {
	if errors.Is(err, io.ErrUnexpectedEOF) {
		return errMalformed
	}
	return err
}

func (hs *handshake) checkHello(b []byte) (hello, error) {
	h, ok := decodeHello(b)
	switch {
	case !ok:
		return hello{}, errMalformed
	case h.cluster != hs.cfg.Cluster:
		return hello{}, fmt.Errorf("%w: %q", ErrCluster, h.cluster)
	case subtle.ConstantTimeCompare(h.echo[:], hs.mine[:]) != 1:
		return hello{}, errReplay
	case hs.cfg.PeerOf != nil && hs.cfg.PeerOf(hs.conn.Conn) != h.from:
		return hello{}, errWrongPeer
	case hs.conn.certified:
		return h, hs.conn.checkCertificate(h.from, hs.cfg.TLSSharedName)
	}
	return h, nil
}

// finish returns the established connection, with its deadline cleared.
func (hs *handshake) finish(h hello) (*conn, error) {
	hs.conn.peer = h.from
	hs.conn.instance = h.instance
	hs.conn.readEnd.Store(0)
	return hs.conn, hs.conn.SetDeadline(time.Time{})
}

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

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/secure"
)

// First is the first byte sent on every link. No memberlist connection starts with it, so the two
// protocols can share a port.
const First byte = 0xB5

const (
	version       = 1
	plainMode     = 0
	sealedMode    = 1
	certifiedMode = 2
	prefaceBytes  = 3 + nonceBytes
	nonceBytes    = 32
	helloBytes    = 1 << 10 // more than any hello needs
)

type (
	nonce    [nonceBytes]byte
	instance [16]byte // identifies an incarnation of a node
)

// newNonce returns a random nonce whose last bytes announce the features that this node supports.
func newNonce(c *Config) (n nonce) {
	_, _ = rand.Read(n[:]) // never fails
	copy(n[nonceBytes-len(beatsMark):], beatsMark)
	mark := tlsMark
	switch {
	case c.old:
		return n
	case c.TLS != nil:
		mark = certifiedMark
	}
	copy(n[nonceBytes-len(beatsMark)-len(mark):], mark)
	return n
}

// Marks that announce TLS support, without and with a certificate. They have the same length, and
// precede heartbeatMark.
const (
	tlsMark       = "\x00tls 1k"
	certifiedMark = "\x00tls 1c"
)

func (n nonce) has(mark string) bool {
	return string(n[nonceBytes-len(beatsMark)-len(mark):nonceBytes-len(beatsMark)]) == mark
}

// bothSupportTLS reports whether both ends support TLS.
func (g *greeting) bothKnowTLS() bool {
	return !g.cfg.old && (g.theirs.has(tlsMark) || g.theirs.has(certifiedMark))
}

// hello is the message with which each end identifies itself.
type hello struct {
	cluster, from, to string
	instance          instance
	echo              nonce
}

func (h hello) encode() []byte {
	b := make([]byte, 0, 3+len(h.cluster)+len(h.from)+len(h.to)+len(h.instance)+len(h.echo))
	for _, s := range []string{h.cluster, h.from, h.to} {
		b = append(append(b, byte(len(s))), s...)
	}
	return append(append(b, h.instance[:]...), h.echo[:]...)
}

func decodeHello(b []byte) (h hello, ok bool) {
	for _, s := range []*string{&h.cluster, &h.from, &h.to} {
		if len(b) == 0 || len(b) < 1+int(b[0]) {
			return hello{}, false
		}
		*s, b = string(b[1:1+b[0]]), b[1+b[0]:]
	}
	if len(b) != len(h.instance)+len(h.echo) || h.from == "" || len(h.from) > maxName || len(h.to) > maxName {
		return hello{}, false
	}
	copy(h.instance[:], b)
	copy(h.echo[:], b[len(h.instance):])
	return h, true
}

// handshake is the state of one end during a handshake.
type greeting struct {
	ctx          context.Context // of Links
	cfg          *Config
	keys         keyList
	self         instance
	mine, theirs nonce
	conn         *conn
}

// noMode means that the two ends have no mode in common.
const none = 0xFF

// preferredMode returns the mode that this node proposes, chosen so that peers that support only
// one mode can accept it.
func (g *greeting) first() byte {
	if len(g.keys) == 0 {
		return certifiedMode
	}
	return modeOf(g.keys[0])
}

// chooseMode returns the mode in which to answer a dialer.
func (g *greeting) choose(theirs byte) byte {
	switch {
	case g.cfg.TLS != nil && (theirs == certifiedMode || g.theirs.has(certifiedMark)):
		return certifiedMode
	case len(g.keys.of(theirs)) > 0:
		return theirs
	}
	return none
}

func (l *Links) greet(raw net.Conn, dialed bool) *greeting {
	c := &conn{Conn: raw, dialed: dialed, timeout: l.cfg.Timeout, in: bufio.NewReaderSize(raw, readBuffer)}
	limit := time.Now().Add(l.cfg.Timeout)
	c.finish.Store(limit.UnixNano())
	_ = raw.SetDeadline(limit)
	l.mu.Lock()
	defer l.mu.Unlock()
	return &greeting{ctx: l.ctx, cfg: &l.cfg, keys: l.keys, self: l.instance, mine: newNonce(&l.cfg), conn: c}
}

// dialHandshake runs the dialer's side of a handshake. The other end must be peer.
func (l *Links) dialHandshake(raw net.Conn, peer string) (*conn, error) {
	g := l.greet(raw, true)
	sealed, err := g.ask()
	if err != nil {
		return nil, err
	}
	h, err := g.openHello(sealed)
	if err == nil && !l.isExpected(peer, h) {
		return nil, errStranger // send no hello, so that it cannot mistake this node for its own peer
	}
	g.sendHello(peer) // even after an error, so that both ends learn the cause
	if err := g.conn.flush(); err != nil {
		return nil, err
	}
	switch {
	case err != nil:
		return nil, err
	case h.from != peer || h.to != "":
		return nil, errStranger
	}
	return g.done(h)
}

// isExpected reports whether a hello can come from the peer that was dialed.
func (l *Links) isExpected(peer string, h hello) bool {
	if l.cfg.Expect == nil {
		return true
	}
	want, ok := l.cfg.Expect(peer)
	return !ok || h.instance == want
}

// Check reports whether a newly dialed connection leads to a node of this cluster, whatever its
// name. It runs part of a handshake, takes at most Config.Timeout, and closes the connection. It
// returns nil on success. Otherwise the error wraps [ErrKey], [ErrCluster], or [ErrCertificate], or
// describes a network or protocol failure.
func (l *Links) Check(raw net.Conn) error {
	defer raw.Close()
	g := l.greet(raw, true)
	sealed, err := g.ask()
	if err != nil {
		return err
	}
	_, err = g.openHello(sealed)
	return err
}

// requestHello exchanges prefaces, sets up TLS if both ends support it, and returns the acceptor's
// hello. Without TLS, the hello may still be encrypted.
func (g *greeting) ask() ([]byte, error) {
	g.sendPreface(g.first())
	if err := g.conn.flush(); err != nil {
		return nil, err
	}
	mode, err := g.readPreface()
	if err != nil {
		return nil, err
	}
	g.keys = g.keys.of(mode)
	switch {
	case mode == certifiedMode && g.cfg.TLS != nil:
		err = g.digCertified(secure.Dialer)
	case len(g.keys) == 0:
		err = g.mismatch(mode)
	case mode == sealedMode && g.bothKnowTLS():
		err = g.digKeyed(g.keys, secure.Dialer)
	}
	if err != nil {
		return nil, err
	}
	sealed, err := g.conn.readFrame(helloBytes)
	if secure.IsAlert(err, secure.RemoteAlert) { // the acceptor checks the dialer's certificate last
		err = refusal(g.reason(), err)
	}
	return sealed, cutOff(err)
}

// acceptHandshake runs the acceptor's side of a handshake.
func (l *Links) acceptHandshake(raw net.Conn) (*conn, error) {
	g := l.greet(raw, false)
	mode, err := g.readPreface()
	if err != nil {
		return nil, err
	}
	chosen := g.choose(mode)
	if chosen == none { // reply anyway, so that the dialer learns the cause
		g.sendPreface(g.first())
		_ = g.conn.flush()
		return nil, g.mismatch(mode)
	}
	g.sendPreface(chosen)
	if err := g.protect(chosen); err != nil {
		return nil, err
	}
	g.sendHello("")
	if err := g.conn.flush(); err != nil {
		return nil, err
	}
	h, err := g.readHello()
	switch {
	case err != nil:
		return nil, err
	case h.to != l.cfg.Name:
		return nil, errStranger
	case h.from == l.cfg.Name:
		return nil, errSelf
	}
	return g.done(h)
}

// protect sets up the acceptor's encryption for the chosen mode.
func (g *greeting) protect(mode byte) error {
	keys := g.keys.of(mode)
	if mode == certifiedMode || mode == sealedMode && g.bothKnowTLS() {
		if err := g.conn.flush(); err != nil {
			return err
		}
	}
	switch {
	case mode == certifiedMode:
		return g.digCertified(secure.Acceptor)
	case mode == sealedMode && g.bothKnowTLS():
		return g.digKeyed(keys, secure.Acceptor)
	}
	return g.derive(keys[0], g.theirs, g.mine, fromAcceptor, fromDialer)
}

// mismatch returns the error for a peer that proposes an unusable mode.
func (g *greeting) mismatch(theirs byte) error {
	switch {
	case theirs == certifiedMode:
		return fmt.Errorf("%w: the peer requires a certificate, and this node has none", ErrCertificate)
	case len(g.keys) == 0 && g.cfg.TLS != nil:
		return fmt.Errorf("%w: the peer has no certificate", ErrCertificate)
	}
	return ErrKey
}

func (g *greeting) sendPreface(mode byte) {
	g.conn.buf = append(append(g.conn.buf, First, version, mode), g.mine[:]...)
}

func (g *greeting) readPreface() (mode byte, err error) {
	var b [prefaceBytes]byte
	if _, err := io.ReadFull(g.conn.in, b[:]); err != nil {
		return 0, err
	}
	if b[0] != First || b[1] != version || b[2] > certifiedMode {
		return 0, errMalformed
	}
	g.theirs = nonce(b[3:])
	return b[2], nil
}

// deriveCiphers derives the ciphers for both directions from a key and the two nonces.
func (g *greeting) derive(key []byte, dialer, acceptor nonce, out, in string) (err error) {
	if g.conn.seals, err = newSeal(key, dialer, acceptor, out); err != nil {
		return err
	}
	g.conn.key = key
	g.conn.opens, err = newSeal(key, dialer, acceptor, in)
	return err
}

func (g *greeting) sendHello(to string) {
	g.conn.appendFrame(hello{g.cfg.Cluster, cmp.Or(g.cfg.lie, g.cfg.Name), to, g.self, g.theirs}.encode())
}

// openHello decrypts and checks the acceptor's hello. The acceptor chose the key, so it tries each
// one.
func (g *greeting) openHello(sealed []byte) (hello, error) {
	if g.conn.tunnel != nil {
		return g.checkHello(sealed)
	}
	for _, key := range g.keys {
		if err := g.derive(key, g.mine, g.theirs, fromDialer, fromAcceptor); err != nil {
			return hello{}, err
		}
		if b, err := g.conn.opens.open(g.conn.head[:], bytes.Clone(sealed)); err == nil {
			return g.checkHello(b)
		}
	}
	return hello{}, ErrKey
}

func (g *greeting) readHello() (hello, error) {
	b, err := g.conn.readFrame(helloBytes)
	if err != nil {
		return hello{}, cutOff(err)
	}
	return g.checkHello(b)
}

// truncatedAsMalformed converts io.ErrUnexpectedEOF to errMalformed, because a corrupted length
// looks like a truncated frame.
func cutOff(err error) error {
	if errors.Is(err, io.ErrUnexpectedEOF) {
		return errMalformed
	}
	return err
}

func (g *greeting) checkHello(b []byte) (hello, error) {
	h, ok := decodeHello(b)
	switch {
	case !ok:
		return hello{}, errMalformed
	case h.cluster != g.cfg.Cluster:
		return hello{}, fmt.Errorf("%w: %q", ErrCluster, h.cluster)
	case subtle.ConstantTimeCompare(h.echo[:], g.mine[:]) != 1:
		return hello{}, errRecorded
	case g.conn.certified:
		return h, g.conn.checkCertificate(h.from)
	}
	return h, nil
}

// finish returns the established connection, with its deadline cleared.
func (g *greeting) done(h hello) (*conn, error) {
	g.conn.peer, g.conn.instance, g.conn.beats = h.from, h.instance, g.theirs.knowsBeats()
	g.conn.finish.Store(0)
	return g.conn, g.conn.SetDeadline(time.Time{})
}

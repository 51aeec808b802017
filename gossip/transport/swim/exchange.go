package swim

import (
	"bytes"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"os"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/secure"
)

var (
	errLabel       = errors.New("the sender's cluster name does not match this node's")
	errKey         = errors.New("not encrypted with this cluster's key")
	errCertificate = errors.New("the certificate is refused")
	errMalformed   = errors.New("malformed message")
)

// reject counts and logs rejected traffic.
func (s *sockets) reject(from net.Addr, err error) {
	reason, level := rejectMalformed, slog.LevelWarn
	var broken *net.OpError
	switch {
	case s.ctx.Err() != nil || errors.Is(err, net.ErrClosed):
		return // closed by this node
	case errors.Is(err, errNotForUs), errors.Is(err, errNoSession): // the sender will find out by itself
		reason, level = rejectLabel, slog.LevelDebug
	case errors.Is(err, errLabel):
		reason = rejectLabel
	case errors.Is(err, errCertificate), secure.IsAlert(err, secure.RemoteAlert):
		reason = rejectCertificate
	case errors.Is(err, errKey), secure.IsAlert(err, secure.LocalAlert):
		reason = rejectKey
	case errors.Is(err, os.ErrDeadlineExceeded):
		reason = rejectStalled
	case errors.Is(err, errBuffered):
		reason = evictedConns
	case errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF), errors.As(err, &broken):
		level = slog.LevelDebug // the peer has probably stopped
	}
	s.count.refuseAt(level, reason, "swim: refused incoming traffic", "from", from, "err", err)
}

// exchange is a membership connection, on which each side sends one message. memberlist can read
// the peer's message only after all of it has arrived and has been decrypted and validated.
type exchange struct {
	*conn
	dialed      bool
	minDeadline time.Time // SetDeadline ignores earlier times
	tls         *tls.Conn // wraps conn; may be nil
	mark        []byte    // says whom it is for; nil: whoever is there
	target      contact   // the contact that was dialed
	session     *session  // waits for the peer's introduction; may be nil
	received    bool
	msg         []byte // the unread part of the peer's message
}

// Read implements net.Conn.
func (x *exchange) Read(b []byte) (int, error) {
	if !x.received {
		if err := x.hear(); err != nil {
			return 0, err
		}
	}
	if len(x.msg) == 0 {
		return 0, io.EOF
	}
	n := copy(b, x.msg)
	x.msg = x.msg[n:]
	return n, nil
}

// Write implements net.Conn. memberlist writes a whole message at once.
func (x *exchange) Write(b []byte) (int, error) {
	var to io.Writer = x.conn
	if x.tls != nil {
		to = x.tls
	}
	if _, err := to.Write(x.s.envelope.stream(b, x.dialed, x.tls != nil, x.mark)); err != nil {
		return 0, err
	}
	return len(b), nil
}

// receive reads the peer's message into x.msg.
func (x *exchange) hear() error {
	x.received = true
	in := &intake{c: x.conn, from: x.conn}
	if x.tls != nil {
		in.from = x.tls
	}
	var msg []byte
	err := x.finishSession()
	if err == nil {
		msg, err = x.readMessage(in)
	}
	if err != nil {
		if x.tls == nil || len(in.b) > 0 || !isHangup(err) { // otherwise the peer only wanted a session, or gave up
			x.s.reject(x.RemoteAddr(), err)
		}
		return fmt.Errorf("swim: from %s: %w", x.RemoteAddr(), err)
	}
	x.msg = msg
	return nil
}

func (x *exchange) readMessage(in *intake) ([]byte, error) {
	kinds := []byte{typePushPull, typePing}
	if x.dialed {
		kinds = []byte{typePushPull, typeAck, typeError}
	} else if err := x.s.envelope.readLabel(in); err != nil {
		return nil, err
	}
	kind, err := in.ReadByte()
	if err == nil && kind == markType && !x.dialed {
		var incarnation []byte
		if incarnation, err = in.next(idBytes); err == nil && !bytes.HasSuffix(x.s.incarnation, incarnation) {
			return nil, errNotForUs
		}
		if err == nil {
			kind, err = in.ReadByte()
		}
	}
	if err != nil {
		return nil, err
	}
	_ = in.UnreadByte()
	if x.tls != nil || kind != encryptedType && x.s.envelope.allowsPlain() {
		begin := in.pos
		err := checkStream(in, x.s.maxNodes, kinds...)
		return in.b[begin:in.pos], err
	}
	msg, err := x.s.envelope.openStream(in)
	if err != nil {
		return nil, err
	}
	return msg, checkStream(bytes.NewReader(msg), x.s.maxNodes, kinds...)
}

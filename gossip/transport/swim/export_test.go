package swim

import (
	"bytes"
	"context"
	"crypto/tls"
	"io"
	"net"
	"net/netip"
	"reflect"
	"sync/atomic"
	"time"
	"unsafe"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/stream"
)

// Route leads t, when it sends or dials, to f(addr) in place of addr, nowhere for
// ""; nil ends that.
func (t *Transport) Route(f func(addr string) string) {
	if f == nil {
		t.socks.route.Store(nil)
		return
	}
	t.socks.route.Store(&f)
}

// Drop makes t unable to reach the addresses that f names, by packet or
// connection; nil ends that.
func (t *Transport) Drop(f func(addr string) bool) {
	if f == nil {
		t.Route(nil)
		return
	}
	t.Route(func(addr string) string {
		if f(addr) {
			return ""
		}
		return addr
	})
}

// LookAtOwn has t look at its certificate, as a handshake with these settings does.
func (t *Transport) LookAtOwn(c *tls.Config) { t.socks.monitor.look(c) }

// Unlisted reports whether t knows that its name is listed at another address.
func (t *Transport) Unlisted() bool { return t.unlisted.Load() }

// Known returns how many nodes memberlist itself remembers, in any state. Its
// count is atomic, but not exported.
func (t *Transport) Known() int {
	n := reflect.ValueOf(t.list.Load()).Elem().FieldByName("numNodes")
	return int((*atomic.Uint32)(unsafe.Pointer(n.UnsafeAddr())).Load())
}

// Ask makes t exchange lists of members with whoever is at addr.
func (t *Transport) Ask(addr string) error { return t.pushPull(addr) }

// Kinds of messages.
const (
	KindPing, KindIndirectPing, KindAck, KindSuspect, KindAlive, KindDead = typePing, typeIndirectPing, typeAck, typeSuspect, typeAlive, typeDead
	KindList, KindCompound, KindUser, KindNack                            = typePushPull, typeCompound, typeUser, typeNack
	KindLink                                                              = stream.First
)

// PacketKind returns what kind of message a packet of t's cluster carries.
func (t *Transport) PacketKind(packet []byte) (byte, error) {
	msg, _, err := t.socks.envelope.openPacket(bytes.Clone(packet))
	if err != nil {
		return 0, err
	}
	if msg[0] == markType {
		msg = msg[markBytes:]
	}
	if msg[0] == typeChecksum {
		msg = msg[5:]
	}
	return msg[0], checkPacket(msg, t.socks.maxDatagram)
}

// StreamKind returns what kind of message who connected said, or was answered.
func (t *Transport) StreamKind(said []byte, answer bool) (byte, error) {
	if !answer && said[0] == stream.First {
		if len(said) < 150 { // the rest of the handshake, and a message, are still to come
			return 0, io.ErrUnexpectedEOF
		}
		return stream.First, nil
	}
	near, far := net.Pipe()
	defer near.Close()
	go func() {
		_, _ = far.Write(said)
		_ = far.Close()
	}()
	x := &exchange{conn: &conn{Conn: near, s: t.socks}, dialed: answer}
	msg, err := x.readMessage(&intake{c: x.conn, from: x.conn})
	if err != nil {
		return 0, err
	}
	return msg[0], nil
}

// Held is how many bytes connections hold that say something to membership.
func (t *Transport) Held() int {
	t.socks.mu.Lock()
	defer t.socks.mu.Unlock()
	return t.socks.buffered
}

// Returned and Settled are what t says of itself to others of its name.
func (t *Transport) Returned() bool { return t.standingNow().returned }
func (t *Transport) Settled() bool  { return t.standingNow().settled }

// standingNow returns t's standing toward a process that starts now.
func (t *Transport) standingNow() standing {
	return t.standings.standing(time.Now(), t.incarnation, newIncarnation(time.Now()))
}

// RenewPacketKeys makes the packet key of a node change at each tick, in place of every hour.
func (c *Config) RenewPacketKeys(ticks <-chan time.Time) { c.renewals = ticks }

// Legacy makes a node use published packet keys instead of session keys, like release 81a32fe.
func (c *Config) Legacy() { c.legacy = true }

// Forge returns the packets with which t could send a datagram to a member now: one encrypted with
// their session's key, and one with the member's published packet key.
func (t *Transport) Forge(name string, msg []byte) [][]byte {
	p, _ := t.roster.find(name)
	msg = append([]byte{typeUser}, frameDatagram(msg)...)
	s := t.socks
	s.sessions.mu.Lock()
	defer s.sessions.mu.Unlock()
	return [][]byte{s.sessions.usable(contact{addr: p.addr}).seal(s.envelope, msg), s.envelope.seal(msg, newPacketKey(t.roster.packetKey(name)).seal)}
}

// Sessions returns the number of sessions whose packets t can open.
func (t *Transport) Sessions() int {
	t.socks.sessions.mu.Lock()
	defer t.socks.sessions.mu.Unlock()
	return len(t.socks.sessions.byID)
}

// PacketConn is the UDP socket of a node.
type PacketConn = packetConn

// ListenBoth opens real sockets as a node does.
var ListenBoth = listenBoth

// InjectSockets replaces the functions that open a node's sockets and connections. A nil function
// keeps the default.
func (c *Config) InjectSockets(
	listen func(bind netip.AddrPort) (net.Listener, PacketConn, error),
	dial func(ctx context.Context, addr string) (net.Conn, error),
) {
	c.listen, c.dial = listen, dial
}

// PacketKey is t's latest, and PacketKeyOf that of another node, as far as t has heard.
func (t *Transport) PacketKey() string              { return string(t.socks.packetKeys.told()) }
func (t *Transport) PacketKeyOf(name string) string { return string(t.roster.packetKey(name)) }

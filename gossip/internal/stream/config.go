package stream

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/certs/secure"
)

// Config configures [Links]. Name, Dial, and Deliver are required, and other fields use their
// defaults when zero. Two nodes can connect only if they have the same Cluster and compatible keys
// or certificates.
//
// The callbacks run on internal goroutines or on the goroutine that calls a method of Links.
// [Links.Close] waits for running callbacks, so a callback must not call it. No callback runs after
// Close returns.
type Config struct {
	// Name is this node's name, at most 128 bytes. It is required.
	Name string

	// Cluster is the cluster name, at most 255 bytes.
	Cluster string

	// Key is a shared secret of 16, 24, or 32 bytes that authenticates and encrypts connections. If
	// Key, Keys, and TLS are all empty, connections are not encrypted.
	Key []byte

	// Keys replaces Key with several keys, so that a key can be rotated one node at a time. A
	// connection uses the accepting node's first key, which may be any of the dialing node's keys.
	// An empty key allows unencrypted connections. Do not set both Key and Keys.
	Keys [][]byte

	// TLS, if set, supplies this node's certificate, which must be valid for Name, and the CAs that
	// sign its peers' certificates. Key and Keys then apply only to peers without a certificate. If
	// there are no keys, such peers are rejected. See gossip/design/transports.md for the fields that
	// are used.
	TLS *tls.Config

	// TLSSharedName, if set, is the name that every certificate must have in place of its node's name,
	// so that all nodes can share one certificate. Node names are then not authenticated. It requires TLS.
	TLSSharedName string

	// Instance identifies this incarnation of the node. The default is a random value.
	Instance [16]byte

	// Expect, if set, returns the Instance that a dialed peer must have, and whether it is known.
	// It guards against reaching another process, even one with the same name, that has taken over
	// the peer's address. It is called concurrently and must not block.
	Expect func(peer string) (instance [16]byte, ok bool)

	// Refuse, if set, is called after the handshake of an incoming link. If it returns a packet, the link
	// is closed after that packet is sent, and the peer's existing link stays. It is called concurrently
	// and must not block.
	Refuse func(peer string, instance [16]byte) (packet []byte)

	// Dial opens a connection to a peer. It is required. Calls for different peers may be
	// concurrent, but calls for one peer are not. Dial may block and may call methods of [Links],
	// but it must return when ctx is done, because Close waits for it.
	Dial func(ctx context.Context, peer string) (net.Conn, error)

	// OnDial, if set, receives the result of each attempt to connect to a peer, including the
	// handshake. It is called concurrently and must not block.
	OnDial func(peer string, err error)

	// Deliver receives each incoming message and takes ownership of msg. It is required. It is
	// called concurrently and may call methods of [Links]. While it blocks, nothing more is read
	// from that connection. It must return when the node shuts down, because Close waits for it.
	Deliver func(msg []byte)

	// DeliverFrom, if set, takes the place of Deliver, and also receives the sender's name.
	DeliverFrom func(peer string, msg []byte)

	// PeerOf, if set, returns the name of the node at the other end of a connection. It is for
	// connections that are already authenticated. A peer that claims another name is rejected.
	PeerOf func(conn net.Conn) string

	// DeliverPacket, if set, receives each packet that a peer sent with [Links.SendPacket], under
	// the same rules as Deliver. Otherwise a packet is a protocol error.
	DeliverPacket func(peer string, packet []byte)

	// HandleCall, if set, receives each call that a peer opens with [Links.Call], and takes ownership of
	// conn. It runs on its own goroutine. It must return soon after the call has ended, because Close
	// waits for it. If it is nil, calls are closed.
	HandleCall func(peer string, conn net.Conn)

	// IsMember, if set, reports whether a peer is a known member. When MaxLinks is reached, links
	// to non-members are evicted first. It is called under a lock from various goroutines, and must
	// not block or call methods of [Links].
	IsMember func(peer string) bool

	// IsCut, if set, injects faults in tests. It is called before each write to a peer, and
	// returning true breaks the connection. It is called concurrently, including from [Links.Send],
	// and must not block.
	IsCut func(peer string) bool

	// CompressAbove enables zstd compression for messages larger than this many bytes. The default,
	// 0, disables it. Compressed messages from peers are always accepted.
	CompressAbove int

	// MaxMessage is the maximum size of a sent or received message, in bytes. The default is 4 MiB,
	// and the maximum is 64 MiB.
	MaxMessage int

	// SendQueue limits the number of messages queued for one peer. The default is 256.
	SendQueue int

	// SendBytes limits the bytes queued for one peer. An empty queue accepts a message regardless
	// of this limit. The default is 16 MiB.
	SendBytes int

	// MaxLinks limits the number of connected peers. At the limit, a new link evicts an idle one,
	// or is rejected if none is idle. The default is 512.
	MaxLinks int

	// MaxPending limits the number of incoming links that are still in the handshake. At the
	// limit, the oldest one is closed. The default is 64.
	MaxPending int

	// Timeout bounds a handshake, the time to read or write each 64 KiB of a message, and how long
	// a message may stay unanswered before its connection is closed. A kept connection that has
	// been idle for twice as long is probed. The default is 10 seconds.
	Timeout time.Duration

	// RetryMin is the backoff after the first failed dial. It doubles with each failure. It also
	// limits how long a dial waits for incoming handshakes. The default is 50 milliseconds.
	RetryMin time.Duration

	// RetryMax is the maximum backoff between dials, before jitter. The default is 2 seconds.
	RetryMax time.Duration

	// Logger receives log records. If it is nil, nothing is logged. Its handler runs on one
	// goroutine with no lock held, so it may be slow and may call methods of [Links]. Up to 256
	// records are buffered. Further records are dropped, and their number is logged. Rejected
	// traffic causes at most one record per second for each counter.
	Logger *slog.Logger

	// For tests.
	claimedName string // the name to claim in handshakes
}

// NowWriter is implemented by connections that support nonblocking writes. On such a connection,
// [Links.Send] writes small messages directly instead of starting a goroutine.
type NowWriter interface {
	// WriteNow writes as much of b as it can without blocking, and returns the number of bytes
	// written, which may be zero. An error closes the connection.
	WriteNow(b []byte) (int, error)
}

const (
	maxName    = 128
	maxCluster = 255
	maxMessage = 64 << 20
)

// Validate returns an error that describes the first invalid field, or nil.
func (c Config) Validate() error {
	bad := func(field, format string, args ...any) error {
		return fmt.Errorf("stream: Config.%s: %s", field, fmt.Sprintf(format, args...))
	}
	if _, err := Keys(c.Key, c.Keys); err != nil {
		return bad("Keys", "%v", err)
	}
	if c.TLS != nil {
		if err := secure.Check(c.TLS, c.Name, c.TLSSharedName); err != nil {
			return bad("TLS", "%v", err)
		}
	}
	switch {
	case c.Name == "" || len(c.Name) > maxName:
		return bad("Name", "is %d bytes long, must be 1 to %d", len(c.Name), maxName)
	case len(c.Cluster) > maxCluster:
		return bad("Cluster", "is %d bytes long, must be at most %d", len(c.Cluster), maxCluster)
	case c.TLSSharedName != "" && c.TLS == nil:
		return bad("TLSSharedName", "requires TLS")
	case c.Dial == nil:
		return bad("Dial", "is required")
	case c.Deliver == nil && c.DeliverFrom == nil:
		return bad("Deliver", "is required")
	case c.MaxMessage < 0 || c.MaxMessage > maxMessage:
		return bad("MaxMessage", "is %d, must be 0 to %d", c.MaxMessage, maxMessage)
	}
	for _, f := range []struct {
		name string
		bad  bool
	}{
		{"CompressAbove", c.CompressAbove < 0}, {"SendQueue", c.SendQueue < 0}, {"SendBytes", c.SendBytes < 0}, {"MaxLinks", c.MaxLinks < 0},
		{"MaxPending", c.MaxPending < 0}, {"Timeout", c.Timeout < 0}, {"RetryMin", c.RetryMin < 0}, {"RetryMax", c.RetryMax < 0},
	} {
		if f.bad {
			return bad(f.name, "is negative")
		}
	}
	return nil
}

func (c Config) withDefaults() Config {
	c.MaxMessage = cmp.Or(c.MaxMessage, 4<<20)
	c.SendQueue = cmp.Or(c.SendQueue, 256)
	c.SendBytes = cmp.Or(c.SendBytes, 16<<20)
	c.MaxLinks = cmp.Or(c.MaxLinks, 512)
	c.MaxPending = cmp.Or(c.MaxPending, 64)
	c.Timeout = cmp.Or(c.Timeout, 10*time.Second)
	c.RetryMin = cmp.Or(c.RetryMin, 50*time.Millisecond)
	c.RetryMax = max(cmp.Or(c.RetryMax, 2*time.Second), c.RetryMin)
	return c
}

// Errors that explain why a handshake failed. See [Links.Check].
var (
	// ErrCluster means that the peer has a different cluster name.
	ErrCluster = errors.New("the peer belongs to another cluster")
	// ErrKey means that the two ends could not agree on a key, or that data failed authentication.
	ErrKey = errors.New("not encrypted with this cluster's key")
	// ErrCertificate means that one end has no certificate that the other end accepts.
	ErrCertificate = errors.New("the certificate is refused")
)

// Other reasons for rejecting or closing a connection.
var (
	errMalformed = errors.New("malformed data")
	errWrongPeer = errors.New("the handshake names an unexpected node or process")
	errReplay    = errors.New("the handshake does not echo this node's nonce and may be a replay")
	errSelf      = errors.New("the peer uses this node's name")
)

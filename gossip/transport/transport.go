package transport

import (
	"context"
	"errors"
)

// Errors returned by [Transport.Send]. They may be wrapped, so test for them with [errors.Is].
var (
	// ErrClosed means that the transport has been closed.
	ErrClosed = errors.New("transport: closed")

	// ErrNoPeer means that the destination is unknown, has left the cluster, or is the sender
	// itself.
	ErrNoPeer = errors.New("transport: unknown peer")

	// ErrQueueFull means that the send queue had no room, so the message was dropped.
	ErrQueueFull = errors.New("transport: queue is full")

	// ErrTooLarge means that the message exceeds the size limit of its [Channel].
	ErrTooLarge = errors.New("transport: message is larger than the channel allows")
)

// Channel selects how a message is delivered.
type Channel uint8

// The channels that every transport provides.
const (
	// Datagram is for small messages, which may be lost, reordered, or duplicated.
	Datagram Channel = iota
	// Stream is for messages of any permitted size. They travel over a connection, and are lost if
	// the connection fails.
	Stream
)

// String returns "datagram" or "stream".
func (c Channel) String() string {
	if c == Datagram {
		return "datagram"
	}
	return "stream"
}

// State is a member's status according to the transport's failure detector.
type State uint8

// The states of a member.
const (
	// Alive means that the member is believed to be running.
	Alive State = iota
	// Suspect means that the member has stopped responding but has not yet been declared failed.
	Suspect
	// Failed means that the member has crashed or is unreachable. It may return.
	Failed
	// Left means that the member announced that it was leaving the cluster.
	Left
)

// String returns the state's name in lower case.
func (s State) String() string {
	if s > Left {
		return "unknown"
	}
	return [...]string{"alive", "suspect", "failed", "left"}[s]
}

// Member describes a node in a transport's member list.
type Member struct {
	// Name is the node's unique name, which [Transport.Send] uses to address it.
	Name string
	// Addr is the node's address, usually host:port. It is for display only.
	Addr string
	// State is the node's status as this transport sees it.
	State State
	// Self reports whether this entry describes the local node.
	Self bool

	// Format is the newest message format that the node says it can read. Zero means the oldest
	// format, or that the node did not say.
	Format uint8
}

// Packet is a received message.
type Packet struct {
	// Channel is the channel on which the message arrived.
	Channel Channel
	// Bytes is the message. The receiver owns the slice and may keep or modify it.
	Bytes []byte
	// Release, if not nil, returns Bytes to the transport for reuse. Calling it is optional. Call
	// it at most once, and do not use Bytes afterward.
	Release func(b []byte)
}

// Source is a [Transport] that can hand over packets directly. This saves the goroutine that would
// otherwise feed the Receive channel.
type Source interface {
	Transport
	// Next blocks until a packet arrives and returns it. It returns false once the transport is
	// closed. A node calls Next from one goroutine and never calls Receive, so a wrapper that
	// observes incoming packets must override both methods.
	Next() (Packet, bool)
}

// FuncSender is a [Transport] that can defer encoding a stream message until it is written.
type FuncSender interface {
	Transport
	// SendFunc is like Send on the [Stream] channel, but calls encode to produce the message. The
	// encode function must append at most size bytes to b and return the result. It runs on another
	// goroutine with no lock held. It is called once, or not at all if the message is dropped.
	// Close waits for it to return.
	SendFunc(to string, size int, encode func(b []byte) []byte) error
}

// Keyed is a [Transport] whose encryption keys can be replaced while it runs.
type Keyed interface {
	Transport
	// SetKeys replaces all keys. The first key encrypts outgoing traffic, and every key is accepted
	// for incoming traffic. An empty key stands for no encryption. Packets use the new keys as soon
	// as SetKeys returns, and connections follow within seconds.
	//
	// It returns [ErrClosed] if the transport is closed. If any key is invalid, it returns an error
	// and keeps the old keys.
	SetKeys(keys [][]byte) error
}

// ReadyMarker is a [Transport] that needs to know when its node is ready, in order to resolve name
// conflicts in favor of a replacement that clients already use.
type ReadyMarker interface {
	Transport
	// MarkReady is called once, when the node has caught up or has decided to serve alone. It must
	// not block or call the node.
	MarkReady()
}

// Renamer is a [Transport] that can rejoin the cluster under another name. A node that has been
// replaced uses it to hand off writes that no other node has.
type Renamer interface {
	Transport
	// Rename starts a new Transport with the same settings and the given name, and makes one
	// attempt to contact the members that this transport knew. It returns an error unless this
	// transport stopped because a newer process took over its name. The context bounds the call and
	// is not used after it returns.
	Rename(ctx context.Context, name string) (Transport, error)
}

// Link describes a persistent connection to a peer.
type Link struct {
	// Peer is the name of the node at the other end.
	Peer string
	// Life is a nonzero ID that changes whenever the connection is replaced. A change is the only
	// sign that messages may have been lost.
	Life uint64
	// Busy reports whether stream messages are queued for this connection.
	Busy bool
}

// Linker is a [Transport] that sends stream messages over persistent connections, called links.
// Messages on one connection arrive in order. A node needs a Linker to send live updates. All
// methods are safe for concurrent use.
type Linker interface {
	Transport
	// Link sets the peers to which this node keeps connections open, replacing the previous set.
	// Other peers may still connect to this node. The transport reopens a broken connection, with
	// backoff if that fails.
	Link(peers []string)
	// Links appends the open connections to buf, sorted by peer name, and returns the result. It
	// includes only connections that one of the two ends requested with Link.
	Links(buf []Link) []Link
	// Changed returns a channel that signals when to call Links again: a connection has opened or
	// closed, or a connection that Links reported as busy has drained. It always returns the same
	// channel, which has capacity 1.
	Changed() <-chan struct{}
}

// Transport is one node's connection to its cluster. All methods must be safe for concurrent use.
//
// A node may hold its own locks while it calls any method except Close and [Source.Next]. Those
// other methods must not block or call back into the node. After Close has returned, they have no
// effect.
type Transport interface {
	// Send queues msg for the named node and returns immediately. A nil error does not mean that
	// the message will arrive. If it cannot queue the message, Send returns [ErrNoPeer],
	// [ErrQueueFull], [ErrTooLarge], or [ErrClosed].
	//
	// The caller must not modify msg afterward. The transport may modify a datagram but not a
	// stream message, because the caller may send the same slice to several nodes.
	Send(to string, ch Channel, msg []byte) error

	// Receive returns the channel of incoming messages, which Close closes. The receive queue is
	// bounded. When it is full, the transport drops and counts new messages, or makes stream
	// messages wait at their sender.
	Receive() <-chan Packet

	// Members returns all known nodes, including the local one, sorted by name. The caller owns the
	// slice. The returned channel is closed when the list next changes.
	Members() ([]Member, <-chan struct{})

	// Close tells the other members that this node is leaving, then stops the transport and waits
	// for it to finish. The context bounds only the announcement. If it is already done, Close
	// skips the announcement, and the other members see a crash.
	Close(ctx context.Context) error
}

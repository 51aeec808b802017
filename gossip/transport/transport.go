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
	ErrTooLarge = errors.New("transport: message exceeds the channel's size limit")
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
	// Left means that the member announced that it was leaving the cluster. It then stops counting toward the
	// majority, so a transport must not report this state for a member that is merely unreachable.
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
	// Zone is the zone that the node announced through [Zoner], or empty if it has none.
	Zone string
	// Incarnation identifies the process that this entry describes. It is opaque, stays the same
	// while the process runs, and is the same in every member's list, including the process's own.
	// Zero means that the transport does not know it.
	Incarnation [16]byte `json:"-"`
	// Release is the release of this library that the node runs, in the form of gossip.Member.Release.
	// It is empty if the transport does not know it.
	Release string `json:"-"`
}

// Live reports whether the member is [Alive] or [Suspect].
func (m Member) Live() bool { return m.State == Alive || m.State == Suspect }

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

// Transport is one node's connection to its cluster. All methods must be safe for concurrent use.
//
// A node may hold its own locks while it calls any method except Close, [Source.Next], and
// [Joiner.Join]. Those other methods must not block or call back into the node. After Close has
// returned, they have no effect.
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

package engineapi

import "time"

// A Tracker tracks which updates the other end of a stream has. Its methods must not run
// concurrently with those of its engine.
type Tracker[Output any] interface {
	// Open starts to track the named stream peer or follower, in place of any other Tracker.
	Open(now time.Time, name string)

	// Check looks for updates that this node shows although they are dead at the peer, and drops
	// them. It adds its messages to out. Call it once this node has caught up with the peer, and
	// until it returns true. peerIsSynced says that the peer has caught up too.
	Check(now time.Time, peerIsSynced bool, out *Output) (done bool)

	// Close stops the tracking. Advance then reports what was known at this point.
	Close()

	// Advance returns the state of the delivery, and adds the messages that move it forward to out.
	// Call it repeatedly. The delivery consists of this node's own writes, and of the other updates
	// that it had at the first call, which members may have handed off to it.
	Advance(now time.Time, out *Output) Status
}

// Status is the result of Tracker.Advance.
type Status struct {
	// Done reports whether the peer is known to have all updates of the delivery.
	Done bool
	// Late reports whether the peer may lack updates that this node got after the stream opened.
	Late bool
	// Sent grows when updates of the delivery are sent, but not when they are sent again.
	Sent int
	// Arrived grows when the peer shows that more of them have arrived.
	Arrived uint64
}

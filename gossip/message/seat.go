package message

import "github.com/insecure-scuttlebutt/scuttlebutt/clock"

// Seat says whether a node counts toward the majority that collection and recovery need. A node
// without a Seat does. Two copies of a Seat merge by taking the maximum of each field.
type Seat struct {
	Node string
	// Turn counts the steps through the cycle voter, leaving, excluded, returning.
	Turn uint64
	// Failed is when the node last began to leave. Its earlier reports no longer make it a member.
	Failed clock.Timestamp
	// Pinned is set when the node was declared lost without a majority. Then no incarnation of
	// any node vanishes if its epoch is at most Pinned: unreachable nodes may hold more of it.
	Pinned uint64
}

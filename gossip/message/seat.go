package message

import "github.com/insecure-scuttlebutt/scuttlebutt/clock"

// Seat records whether a node is a voter, meaning that it counts toward the majority that tombstone
// collection and recovery need. A node without a Seat is a voter. Two copies of a Seat merge by
// taking the maximum of each field.
type Seat struct {
	// Node is the name of the node.
	Node string
	// Turn counts the node's steps through the cycle of states: voter, leaving, excluded,
	// returning.
	Turn uint64
	// Failed is when the node last entered the leaving state. Its earlier reports no longer make it
	// a member.
	Failed clock.Timestamp
	// Pinned is set when the node is declared lost without a majority, or when it follows an
	// upstream. No incarnation of any node is then pruned if its epoch is at most Pinned, because
	// unreachable nodes may hold more of its updates.
	Pinned uint64
}

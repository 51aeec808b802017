package message

import "github.com/insecure-scuttlebutt/scuttlebutt/clock"

// Retirement records which incarnations of a node are retired (they will never write again) and
// which are pruned (removed from version vectors). The record only grows, and two copies of it can
// be merged.
type Retirement struct {
	// Node is the name of the node.
	Node string
	// Gone is the epoch up to which all incarnations are retired, because the node left gracefully
	// or was declared lost. It is 0 if none is retired.
	Gone uint64
	// Final is the last valid version of the incarnation Gone.
	Final clock.Version
	// Retracted indicates that the node has reissued its updates after Final with corrected
	// timestamps, so the originals must be removed. Otherwise, a node that holds later updates
	// raises Final. It is false before [FormatJoin].
	Retracted bool
	// Vanished lists the epochs of pruned incarnations in ascending order. An incarnation is pruned
	// once all members know all of its updates and none retains any.
	Vanished []uint64
	// Before summarizes the oldest pruned incarnations: all up to this epoch are pruned, except
	// those in Kept. It is 0 if there are none. A node that was away too long to learn of them
	// loses any of their updates that only it holds.
	Before uint64
	// Kept lists, in ascending order, the epochs up to Before that are not pruned.
	Kept []uint64
	// Proof identifies the view that the members had agreed on when the latest incarnation was
	// pruned. A node that had not reported that view may have missed tombstones. Proof is a hash,
	// not a signature.
	Proof uint64
}

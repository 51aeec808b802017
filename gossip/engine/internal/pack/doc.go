// Package pack fills messages with updates. It decides which updates go first when not all of them
// fit, and classifies the versions that a batch leaves out.
//
// [Packer.Fill] packs the updates that a peer lacks, in an [Order]. [Packer.Begin] packs one replica
// after another, for a peer that is catching up. [Packer.Gapless] builds a batch of new updates for a
// link.
//
// See gossip/design/protocol.md for the protocol, the paper, and the numbered rules.
//
// # Orders
//
// A message takes as many updates as fit, in the configured order. A stream message carries at least
// one update whatever the budget, so a large update never blocks later ones.
//
//	Hybrid    half of the bytes: the replica with the oldest first pending update goes first;
//	          the other half: the replica with the newest last pending update goes first
//	Span      the replica that is the most versions behind goes first
//	Depth     the replica with the most pending updates goes first (Paper §3)
//	Breadth   every replica's first pending update, then every second one, and so on (Paper §3)
//
// All orders except Breadth finish one replica before starting the next. Ties are broken at random
// for each message.
//
// Hybrid's first half prevents starvation, and its second half lets new updates bypass a backlog. The
// second half skips a replica that the first has started. Otherwise a continuous writer, which has
// both the oldest and the newest update, would take both halves.
//
// An update's age comes from its timestamp, but counts from at most 30 s before it arrived. So a
// wrong clock gains little priority. [Arrivals] records arrival times, in at most 16 version ranges
// per replica.
//
// # Dependencies
//
// A receiver discards an update that overtakes its dependency, and the rest of that batch. So if a
// pending update depends on another replica, the configured order is ignored. The message gets the
// oldest writes of all replicas instead, still as one batch per replica; see [Packer.CausalCut].
// A long transfer of many replicas first divides them into [Stages].
//
// # Holes
//
// A hole is a version that a batch covers but does not contain. It has one of four causes:
//
//	cause                                         detected by
//	superseded by an update in the same message   the sender, which marks the hole closed (R3)
//	superseded by an update that has not arrived  the horizon, raised to the sender's vector (R4)
//	deleted, and the tombstone was collected      the sender's floor (R9)
//	lost or damaged                               content hashes and state hashes (R12)
//
// A closed hole depends on the other batches of its message, and the receiver may refuse one of them.
// So such a message raises the horizon to the ends of its own batches, which has no effect if all are
// applied. A closed hole also depends on what the receiver knew when it asked. So every message except
// SYN and LIVE names the receiver's epoch, and a later incarnation drops it.
//
// # Atomic writes
//
// A batch never ends in the middle of a write whose updates must appear together (R15). Size limits
// treat such a write as one update. It is split only if no message can hold it.
package pack

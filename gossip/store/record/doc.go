// Package record says what a store keeps of a node, and in which form.
//
// [Changes] is what one call of the engine changed, or a part of a snapshot. All Changes since
// the beginning, or a snapshot and all since it began, applied in order, are the state: for
// each update, replica, node and space the last word counts.
//
//	b = enc.Append(b, &changes)                    // for store.Commit, or a Snapshot's Add
//	err := record.Decode(b, func(c *record.Changes) error { … }) // from store.Open
//
// # Form
//
// Changes are several records; see package store for what a record is. Numbers are varints;
// "int" is one with a sign, in zigzag form; "str" is a length and bytes. "replica" and "space" are
// the places, from 0, of names in the latest record of type 2. Lists end with their record.
//
//	 2  names    count of replicas, each: str node, epoch; spaces, each: str. It begins Changes
//	 4  came     updates, each: flags, kind, [replica], [space], int version and int time less
//	             the previous update's, [int expiry less time], str key, str value, [references]
//	 6  went     dots, each: replica, version
//	 8  marks    each: replica, version, horizon, floor, head, 1 if it is over
//	10  retired  each: str node, gone, final, before, proof, count and epochs of vanished, of kept
//	12  spaces   each: space, str type, 1 if it had a model
//	14  life     epoch, clock, collected, safe, 1 if it is unsure
//	16  owner    str cluster, str node
//	17  check    scan; sum in 16 bytes, big-endian
//	19  proofs   of updates of the last record of type 4, each: how many without one come before, str proof
//	21  unaccounted  of marks of the last record of type 8, each: index, version less accounted version
//	23  accounts     of the last record of type 14: generation
//	25  reopened     each: hash of a key or a dot
//	27  seats        each: str node, turn, time of failure, pinned epoch
//	29  retracted    indexes into the last record of type 10
//
// The flags of an update say which of the parts in brackets are there:
//
//	1  replica     otherwise it is the previous update's
//	2  space       otherwise it is the previous update's
//	4  expiry      otherwise there is none
//	8  references  count of the context, each: replica, version; and so with the dependencies
//
// What is relative to the previous update is relative to 0 in the first; the version is, too,
// after another replica.
//
// A record has no other fields, so what is new gets a new type.
package record

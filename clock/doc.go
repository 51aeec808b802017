// Package clock provides the identifiers and logical clocks that order updates in a cluster. This
// package is for extensions, such as custom models, whose updates carry these types.
//
//   - A [Replica] identifies one incarnation of a node. Only that incarnation writes under its ID.
//   - A [Version] numbers a replica's updates consecutively, starting at 1.
//   - A [Dot] combines a replica and a version to identify one update. [Dots] is a list of dots.
//   - A [Vector] records the highest version known from each replica.
//   - A [Timestamp] is a hybrid logical time, issued by an [HLC].
//   - A [Cluster] estimates the time that the members agree on: the median of their clocks.
//
// For example, a vector can track which updates have been processed:
//
//	amy := clock.Replica{Node: "amy", Epoch: 1}
//	var seen clock.Vector
//	seen.Set(amy, 3)
//	seen.Covers(clock.Dot{Replica: amy, Version: 2}) // true
//	seen.Covers(clock.Dot{Replica: amy, Version: 4}) // false
//
// The package is deterministic: it never reads the system clock, blocks, or depends on map iteration
// order. Its types may be read concurrently, but a value must not be used while another goroutine
// modifies it. See [Consistency] for how clocks affect reads and writes.
//
// [Consistency]: https://github.com/insecure-scuttlebutt/scuttlebutt/blob/main/gossip/docs/consistency.md
package clock

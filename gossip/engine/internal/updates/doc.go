// Package updates stores and hashes the updates that a node retains of one replica.
//
// A [Log] holds the updates in version order. It is split into chunks, so that lookup, insertion,
// removal, and iteration from a given version stay fast as it grows.
//
// Each chunk keeps one sum per space, which is a hash of the set of its updates. Two nodes can
// therefore compare large logs without visiting every update ([Log.Segments]), and a node can find
// the updates of one space while reading few others ([Log.SnapshotOf], [Log.ScanSpace]). A
// [Snapshot] shares chunks with the log until they change.
//
// A log may hold an update in packed form, and then returns a new *model.Update for it each time. Callers
// therefore identify updates by their dots, and never by their addresses.
//
// A [Hasher] computes two hashes for each update. The content hash detects damage and forks. The
// other covers the replica, version, and content, and is added to the sums. All nodes must compute
// the same hashes, so they are part of the wire format. See gossip/design/wire-format.md.
//
// [Log.Check] and [Log.CheckSums] verify that versions ascend, that the count is right, and that each
// sum matches its chunk. Code outside this package can break these only by modifying an update in
// memory.
package updates

// Package repair finds the updates that only one of two nodes retains, or that they retain with
// different contents. It is the comparison stage of a resync, and is cheap when few updates differ.
//
// One node drives the comparison, and its peer answers. For each space, they send in turn:
//
//	driver  a hash of each replica's retained updates, up to the version that both know
//	peer    the version ranges whose hashes differ
//	driver  hashes of 16 parts of each such range, repeated until a range has few updates
//	driver  a request to list that range
//	peer    the versions in the range, and their content hashes
//	driver  the versions that it wants, and those that only it retains
//	peer    the wanted updates, and whether each of the others is dead
//	driver  the updates that are not dead
//
// A list costs about ten bytes for each update in the range, which is a lot for one missed delete.
// So the driver first looks for up to three of its own updates that account for the difference
// between the hashes, and asks whether those candidates are dead. If they are, it needs no list.
//
// This package removes nothing. The engine decides which updates are dead, using each node's
// accounted vector. If one version has two contents, the one with the larger hash wins.
//
// A [Comparer] performs the steps on one node's logs. A [Progress] tracks the driver's work in one
// space, including the unanswered requests that a retry must repeat. Requests for different ranges and spaces
// overlap, up to the size of a [Window]. The engine sends the messages,
// applies the updates, and decides when to resync. See gossip/design/tombstone-gc.md.
package repair

// Package repair finds the updates that only one of two nodes retains, or that they retain with
// different contents. It is the comparing stage of a resync, and costs little where little differs.
//
// One node drives, and the other answers. For each space:
//
//	driver    hashes of what it retains of each replica, up to what both know
//	answer    the runs of versions whose hash differs there
//	driver    hashes of 16 parts of each such run, until a run has few updates
//	driver    a request to list such a run
//	answer    versions and hashes of their contents
//	driver    the versions that it wants, and those that only it retains
//	answer    the wanted updates, and a verdict on each of the others: dead or not
//	driver    the updates that are not dead
//
// This package removes nothing. Package engine decides what is dead by each node's accounted vector; see
// "Recovery" there. Of two contents of one version, the one with the larger hash stays.
//
// A [Comparer] does the steps on the logs of one node. A [Union] tracks the driver's progress in one
// space, including the unanswered questions that a retry must repeat. Package engine sends the messages,
// gives the updates to the models, and decides when a resync is due.
package repair

// # Recovery: the rule
//
// Once a tombstone is collected, the absence of a value is the only record of its deletion. So each
// node keeps an accounted vector A, and follows one rule:
//
//	An update at or below A that this node does not retain is dead.
//
// A advances in two ways only. While a node is clean, A is V. When it completes a resync with a clean
// peer, A rises to that peer's vector. Nodes collect only while they are clean, so a collector's A
// covers each tombstone and the values that it deleted. A is stored with the state.
//
// A node sometimes removes an update that nothing has superseded. It may be a damaged copy, the loser of
// a fork, a retracted write, or a late write of a vanished replica. The node then exempts that
// dot or key from A, stores the exemption, and is unsure until its peers have restored what it lacks.
//
// # Recovery: states
//
//	state   meaning                                  ends when
//	clean   the state is exact up to V; A is V       an open hole arrives, or a doubt arises
//	behind  V is below the horizon H                 V reaches H, a resync settles, or a survey concludes
//	unsure  it may retain a dead update, or lack     a resync settles, or a survey concludes
//	        a live one
//
// A node becomes unsure when it
//
//   - meets a hole below the sender's floor, which may hide a collected tombstone;
//   - hears that a replica has vanished, and had not agreed to that, or has heard more of it since;
//   - removes an update that nothing has superseded, or applies a hole from a node that did;
//   - takes an update in a resync from a peer that is not clean, if anything was ever collected;
//   - attaches a space after something was collected, or may lack what a dropped context had replaced.
//
// While a node is unsure, A does not follow V. The node therefore remembers the tombstones that it drops
// or finds redundant, and rejects the values that they deleted. These tombstones, called shadows, are kept
// only in memory. After a restart, the node may show such a value until it resyncs with a peer that knows.
//
// Timers decide when a resync begins, retries, or is abandoned, and which nodes are members. No timer
// overrides the rule, or the need for a majority.
//
// # Recovery: a resync
//
// A resync joins the state of one peer into this node's. Members, stream peers, and followers all use
// it, and so do two clean nodes whose state hashes differ. Writes go on meanwhile.
//
//	fetching   The peer sends a snapshot of all that the node lacks, up to its vector P.
//	comparing  The two compare what they retain up to P. Each takes what the other has, unless its
//	           own A says that the update is dead. The peer names the node's dead updates.
//	asking     The peer shows its present vector Q.
//	waiting    When the node covers Q, it has all superseders, and removes the dead updates.
//
// The resync settles if the peer is clean, has models for all spaces (R14), and P or A covers each
// hole whose superseder the node cannot name. Both nodes must know of the same retirements. A resync
// repeats unanswered questions up to four times in a row, and is then abandoned.
//
// The comparison goes by hashes of runs of versions; see package internal/repair. One difference among
// a million updates takes about 6 KB to find (BenchmarkMend). A node serves two snapshots at a time.
//
// # Recovery: a survey
//
// If no clean peer can help, the node resyncs with every member, clean or not. A new doubt starts the
// survey again. When all members are done and they are a majority, the node has all that they have,
// and nothing that one of them knows to be dead. It stops waiting for lost updates, and is clean.
// Collection also needs a majority (R16), so some member knows of each collected delete.
//
// A stream peer stands for the nodes behind it, so a node that has one needs no majority. It may then
// become clean before it hears of a delete. The next resync with a node that knows removes the value.
//
// # Recovery: limits
//
// "Deleting" in package gossip has the full list for users. These limits follow from the rule:
//
//   - A delete is forgotten if all nodes that knew of it lose their state.
//   - If a write is lost with all nodes that held it, the value that it overwrote can be lost too.
//   - An update that disappears from a node without detectable damage looks like a delete, and spreads
//     as one. If nothing was ever collected, the peers restore it instead.
//   - Two clean nodes take the union of their states, whatever A says, if a member runs a release
//     without FormatJoin, or if Config.Rights is set. Either can make a clean node lack a live update.
//   - A store that an earlier release wrote while it was not clean opens with an empty A.
package engine

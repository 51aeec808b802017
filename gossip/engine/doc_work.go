// # Work in large clusters
//
// The work of a node follows what changes, not how many nodes there are. That holds for writes and their
// confirmations, ticks, exchanges by sketch, and changes of members or links. It also holds with guests and leaders,
// and while deletes wait to be collected. Each replica or member that changes costs a search in a tree or a sorted
// list. To add one to such a list moves the pointers behind it.
//
// Some differences last, and cost again in each exchange or tick. These are replicas that are missing here, failed
// members, and the writers of a follower's cluster, of which its leader never hears.
//
// BenchmarkCrowd has these cases, and TestCrowd in package gossip has those of a whole node.
// "go test ./.ci/growth" counts their statements with 1,000 and 10,000 nodes.
//
// These go through all replicas or all peers:
//
//   - exchanges that fall back to the whole vector;
//   - resyncs, and surveys, which take one resync with each member;
//   - reports while a seat is changing;
//   - calls about the whole state, such as Vector, Stable, Awaited, FindLife, Attach and Standing.
package engine

// # Work in large clusters
//
// The work of a node follows what changes, not how many nodes there are. That holds for writes and their
// confirmations, ticks, exchanges by sketch, and changes of members or links. It also holds while deletes wait
// to be collected. Each replica or member that changes costs a search in a tree or a sorted list. To add one to such a
// list moves the pointers behind it.
//
// BenchmarkCrowd has these cases, and "go test ./.ci/growth" counts their statements with 1,000 and 10,000 nodes.
//
// These go through all replicas or all peers:
//
//   - exchanges that carry the whole vector, among them those with guests and leaders;
//   - resyncs and repairs, a fork, and a life that is cut short;
//   - the first open hole after a start or a resync;
//   - a follower that finds out whether its members know all that its leader knew;
//   - choosing links anew, after most of the 32 nearest candidates have gone;
//   - writes of a node that acts as an earlier release (Config.Formats);
//   - calls about the whole state, such as Vector, Stable, FindLife, Attach and Standing.
package engine

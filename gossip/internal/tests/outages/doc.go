// Package outages tests that deletes survive outages, and that nodes agree afterward.
//
// The tests run whole nodes with default settings on an in-memory network in virtual time. A client
// writes at realistic rates to all nodes, including those that are cut off, and to up to 200 maps.
// It deletes keys, and revokes others through a short TTL. Meanwhile, nodes restart or are
// replaced, and those that are cut off may return too briefly to deliver their writes.
//
// The oracle knows only the client's operations and the times of the outages, and reads only the
// models. Within five minutes of a heal, while the client keeps writing, the last operation must
// have won for every key that is no longer written, however long the outage was:
//
//   - If it is a delete, or a write that has expired, no node shows the key.
//   - If it is a write that has not expired, every node shows its value.
//   - All nodes agree.
//
// A node that had the delete or the expired value at the heal must not show the key again even
// briefly. Otherwise, a revived value with a short TTL would go unnoticed. A run also fails if an
// outage has no late write, which is a write on a cut-off node to a key that the other side deletes
// or revokes later.
//
// The tests make two exceptions, from "Exceptions for deletes" in gossip/docs/guarantees.md. Once a
// run has had more than about 10,000 keys, the first rule omits a key that both sides created during
// an outage of gossip.Config.RemoveAfter or longer. And the client lengthens a TTL if the value
// would expire before an earlier write on the other side, unless it shortens the life of the key as
// its node knows it.
//
// TestOutages and TestLongOutages play scripted scenarios, and TestRandomOutages derives a scenario
// from each seed. TestLargeReserves, which needs the tag "soak" too, has megabytes of tombstones.
// The seed does not determine the order of goroutines, so a replay may take several attempts.
//
//	go test -tags long ./gossip/internal/tests/outages -run TestRandomOutages -first 100 -seeds 20
//
// With the -v flag, a test prints each fault that it injects, and how many late writes the client made.
// Add the -trace flag to print the nodes' logs as well.
package outages

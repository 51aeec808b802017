// Package outages tests that deletes survive outages, and that nodes agree afterward.
//
// The tests run whole nodes with default settings on an in-memory network in virtual time. A client writes at
// realistic rates to all nodes, including those that are cut off. Meanwhile, nodes restart or are replaced.
//
// The oracle knows only the client's operations and the times of the outages, and reads only the models. Within five
// minutes of a heal, while the client keeps writing, these rules must hold for every key that is no longer written:
//
//   - If the last operation is a delete, no node shows the key. The only exception is a key that was written before
//     the end of an outage of gossip.Config.RemoveAfter or longer.
//   - If the last operation is a write that has not expired, every node shows its value.
//   - All nodes agree.
//
// After a shorter outage, a node that had a delete at the heal must not show the key again even briefly. Otherwise,
// a revived value with a short TTL would go unnoticed. A run also fails if an outage has no late write, which is a
// write on a cut-off node to a key that the other side deletes later.
//
// TestOutages and TestLongOutages play scripted scenarios, and TestRandomOutages derives a scenario from each seed.
// The seed does not determine the order of goroutines, so a replay may take several attempts.
//
//	go test -tags long ./gossip/internal/tests/outages -run TestRandomOutages -first 100 -seeds 20
//
// With the -v flag, a test prints each fault that it injects, and how many late writes the client made.
// Add the -trace flag to print the nodes' logs as well.
package outages

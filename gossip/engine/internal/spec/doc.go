// Package spec checks the design of tombstone collection and repair that gossip/design/tombstone-gc.md
// describes. The package has only tests, and shares no code with the engine.
//
// The tests hold a model of three nodes and one last-writer-wins key (model_test.go). They explore
// every interleaving of writes, deletes, batches, resyncs, surveys, and collections
// (explore_test.go), and check four properties in each state (spec_test.go). They also require a
// counterexample when the accounted vector, debts, or the majority condition of collection is
// removed. A survey needs no majority.
//
// A run has up to three operations, each a write or a delete. A second pass also lets nodes need a
// resync for reasons outside the model, and has one operation fewer. The properties are:
//
//   - A node that has applied a delete never shows a value that the deleter had seen.
//   - A clean node that covers the latest update shows no value that this update deleted, unless
//     its debt covers that update.
//   - A node that covers the latest update retains it, if it is a write.
//   - Whichever nodes vanish for good, round-robin resyncs leave the survivors clean and equal.
//
// The model simplifies the engine:
//
//   - A resync has two atomic steps, the fetch and the join. The peer's vectors P and Q are equal.
//   - Collection reads the members' states directly, instead of their reports.
//   - All holes are open, and a node's clock advances only with the updates that it covers.
//   - A survey may end at once, a debt is never written off, and A applies to a debtor's holes.
//   - There are no restarts, retirements, TTLs, withdrawn updates, or changes to the set of voters.
//   - Convergence is checked from every state, but with one fair schedule: round-robin.
//
// The flag -ops raises the number of operations. Each additional one multiplies the time and memory
// many times over. The flag -cut lets a batch end at any version, as it can when there are more keys.
package spec

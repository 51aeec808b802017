// Package random tests whole nodes under random operations and faults. It runs real nodes on memnet
// in virtual time, and uses only the public API, except that two thirds of the runs have a tiny
// reserve of tombstones, or none. Its oracle shares no code with the models. Every value, element,
// event, and addition is an item with a unique number. The history records which write added each
// item and which writes removed it.
//
//	go test -tags long ./gossip/internal/tests/random -run TestRandomNodes -profile retire -rounds 30 -first 7 -args -trace
//
// These flags determine the operations and faults. They do not determine the order in which
// goroutines run, so a replay can take several attempts; add -count.
//
// # What is checked
//
//   - A write is visible on its own node when it returns.
//   - No node drops an item that nobody removed, shows a removed item again, shows an item twice, or
//     shows an expired item.
//   - No node drops a presence value or the tags of a live member, or announces an entry that a member
//     deleted before it returned.
//   - An operation-based model gets each update after its dependencies.
//   - A watch reproduces what reads show, and a log's watch yields each event once.
//   - When Confirm, Await, Leave, or Join returns nil, reads reflect the writes that the call covers.
//     These calls may return an error during a fault, but not in a healthy cluster.
//   - In the slow profile, the same holds for Synced and Sync, and all members know of a Drain that has
//     returned. Leave must not report a loss while it can reach another node.
//   - The last copy of a write or delete is lost only after a node that had it has crashed, lost
//     its disk, or reported a loss when it stopped, or when an in-memory cluster ends. That holds
//     for Leave, Close, and Decommission, also when all nodes stop, in any order. If the cluster
//     has settled by then, every Leave returns nil.
//   - After the faults, all nodes become clean and equal, and collect their tombstones, at the
//     latest once the removed nodes are retired. They show exactly the items that the history
//     predicts, and so do a new node and a space that is attached late. Lists and texts keep their
//     order.
//
// A finding is excused only if it meets the conditions of an exception in gossip/design/exceptions.md.
// All of those conditions are in exceptions_test.go. The flag -v counts the excused findings.
//
// # Adding a feature
//
//   - For a model or a new kind of write, implement workload and add it to allSpaces. Declare the
//     effect of each write on its edit. The oracle needs no change.
//   - For a fault or an operator's action, add a method to faults_test.go, list it in allFaults, and
//     enable it in a profile.
//   - For a call that promises that writes have arrived, add a check to promises_test.go.
//   - Add a bug to TestPlantedBugs that only the new check reports.
//
// # Concurrency
//
// One goroutine, the driver, owns the history, the cluster, and the random generator. Other
// goroutines pass it functions with driver.post. It runs them before virtual time advances, so a
// check sees the state at the moment when a call returned. For that to work, the driver must wait
// only in driver.sleep, driver.block, and driver.quiesce.
package random

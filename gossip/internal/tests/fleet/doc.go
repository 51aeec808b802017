// Package fleet tests that an autoscaled cluster heals without an operator.
//
// The test runs real nodes as pods, with new names and no disks, on an in-memory network in virtual time. Each
// scenario deploys, scales, or kills pods while a client writes, and runs with and without gossip.Config.ExcludeAfter.
// The seed chooses the timeouts, the speed of a catch-up, and the delays. It does not determine the order of
// goroutines, so a replay may take several attempts.
//
// In every run, Synced must return, and clean, synced pods must match an oracle. With ExcludeAfter, or if pods only
// leave or crash before they sync, all pods must also become synced and clean, and collect their tombstones.
//
//	go test -tags long ./gossip/internal/tests/fleet -run TestFleet/blue-green -first 100 -seeds 20
//
// The flag -trace prints the events and the nodes' logs. To cover another event, add it to scenarios.
package fleet

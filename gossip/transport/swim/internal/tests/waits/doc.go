// Package waits tests how long calls wait on a healthy cluster.
//
// The rule is that a call waits for a few round trips, never for the next tick. Each run starts
// default nodes with the real transport in virtual time, where computing takes no time. The seed
// chooses the size of the cluster, the round trip, the load, and the pauses between the calls,
// which decide the phase of the timers. Each wait has a bound that is computed from the scenario
// alone.
//
// The exceptions are the waits for news of a departure, or of nodes that start together, which
// memberlist sends to random members on a timer. Those waits only have to end.
//
// This command runs more scenarios, and prints the longest time of each wait:
//
//	go test -tags long ./gossip/transport/swim/internal/tests/waits -first 100 -seeds 50 -v
package waits

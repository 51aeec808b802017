// Package random tests membership under random restarts and faults. It runs whole nodes on the swim
// transport in virtual time. It records what really happens to each process and what each node lists,
// and compares the two when the run has ended. The rules are in oracle_test.go.
//
//	go test -tags long ./gossip/transport/swim/internal/tests/random -run TestRandomMembership -first 7 -seeds 1 -history
//
// The flags determine the random choices of a run. They do not determine the order in which
// goroutines run, or memberlist's own choices, so a replay can take several attempts; add -count.
//
// A suspended process is one whose reads, writes, and dials all block. Its timers keep running, so
// unlike a process that was really stopped, it cannot tell from its clock that it was away.
//
// TestOrdinaryUse runs a service with the settings of the production checklist on the same network.
// Deploys, crashes, scaling, and restarts of the whole cluster overlap with partitions and failing
// discovery, while a client writes, deletes, and confirms. Its rules are in
// ordinary_oracle_test.go. No outage lasts as long as Config.RemoveAfter, and the client uses only
// a Map. By default, the random histories begin with at most five servers:
//
//	go test -tags long ./gossip/transport/swim/internal/tests/random -run TestOrdinaryUse -servers 30 -first 100 -seeds 20
package random

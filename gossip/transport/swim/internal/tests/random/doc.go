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
package random

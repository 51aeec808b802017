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
// TestOrdinaryUse runs a service on the same network. Its nodes set only Name, Bind, Join, Key, and
// sometimes Dir. Rollouts, crashes, scaling, and restarts of the whole cluster overlap with
// partitions and failing DNS, while a client writes, deletes, confirms, and awaits. A rollout goes
// on whenever a node is synced, even if it has wrong seeds or a wrong key, or a firewall refuses
// it. The rules are in ordinary_oracle_test.go.
//
// In other rounds, servers and devices are away for up to four weeks, while all sides set and
// delete the same keys in several spaces, and revoke them with a short TTL. Meanwhile, the other
// servers deploy, and the absent nodes return too briefly to deliver their writes. The last change
// of each key must win, even after it has expired; ordinary_absence_test.go lists the conditions.
// With -absences, all scripts and rounds are of this kind, and most of them also delete megabytes
// of keys, or use 200 spaces:
//
//	go test -tags long ./gossip/transport/swim/internal/tests/random -run TestOrdinaryUse -absences -rounds 1
//
// With -vanishing, each history has one partition or total outage. Just after it, up to all servers
// but one are killed for good, and none is retired. Within RemoveAfter plus two minutes, the
// survivors must confirm and await each other's writes. They then leave:
//
//	go test -tags long ./gossip/transport/swim/internal/tests/random -run TestOrdinaryUse -vanishing -seeds 20
//
// Every stop is judged. The last copy of a key may be lost only after a server that had it has
// crashed, lost its disk, or reported a loss when it stopped, or with a cluster that was only in
// memory. In some rounds, or in all with -shutdowns, all servers stop in a random order, with
// Leave, Close, or Decommission. If the cluster has settled by then, every Leave must return nil.
//
// No outage looks exactly like a first boot to a new node; ordinary_seeds_test.go lists those
// cases. The client uses only a Map. By default, the random histories begin with at most five
// servers:
//
//	go test -tags long ./gossip/transport/swim/internal/tests/random -run TestOrdinaryUse -servers 30 -first 100 -seeds 20
package random

// Package overload tests that a cluster that has fallen behind catches up while writes continue.
//
// The rule is that any backlog drains if the steady load needs at most half of every line. Each run
// starts default nodes in virtual time, on lines of limited capacity, and causes one event, such as
// an import or an outage. The writers never stop. Staleness must return to its earlier level, and
// Synced, Sync, Await, and Confirm must return.
//
// The time allowed is three times the backlog divided by the spare capacity, plus a fixed time for
// reconnecting. It is computed from the scenario alone. Staleness is measured by reading the values
// that were written, and traffic by counting the bytes that the network carries.
//
// This command runs more scenarios, with up to 40 nodes, and prints the result of each:
//
//	go test -tags long ./gossip/internal/tests/overload -run TestRandomBacklogs -full -first 100 -seeds 50 -v
package overload

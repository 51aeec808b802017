// Package cost measures what changes of membership and a delete cost, until their collection ends.
//
// The nodes have a key and a tag, and run the real transport in virtual time, on the schedule of
// bench scale -processes. The bytes include an estimate of the IP, UDP, and TCP headers, but no
// keepalives. The CPU time is that of the test's process. It omits system calls and the waking of
// processes, so compare it only between releases. The excess is the cost minus the cost of idling
// for the same time. This command prints the figures of a large cluster:
//
//	go test -tags long ./gossip/transport/swim/internal/tests/cost -v -nodes 100
package cost

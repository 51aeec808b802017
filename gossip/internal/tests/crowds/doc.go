// Package crowds tests that concurrent callers share work, and that a slow caller does not delay
// the others. Its tests compare the cost of one caller with the cost of many. This command runs
// them with 100,000 items and 200 callers, and prints the costs:
//
//	go test -v ./gossip/internal/tests/crowds -full
//
// Allocations are counted for the whole process. So no test here may be parallel, and a test that
// limits them runs in virtual time, where a slow machine adds no background work.
package crowds

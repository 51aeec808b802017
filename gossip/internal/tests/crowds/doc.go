// Package crowds tests that concurrent callers share work, and that a slow caller does not delay
// the others. Its tests compare the cost of one caller with the cost of many. This command runs
// them with 100,000 items and 200 callers, and prints the costs:
//
//	go test -v ./gossip/internal/tests/crowds -full
package crowds

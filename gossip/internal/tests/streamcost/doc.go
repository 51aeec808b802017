// Package streamcost tests and measures what a stream client costs three servers. This command
// prints the figures in bench/RESULTS.md, which describes the method:
//
//	go test -v -tags soak -run Measure ./gossip/internal/tests/streamcost
//
// Memory and CPU time are counted for the whole process, so no test here may be parallel.
package streamcost

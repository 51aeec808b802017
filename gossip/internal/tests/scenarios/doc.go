// Package scenarios tests whole nodes in particular uses. A file's name begins with its topic. The
// topics share a package, because each test package compiles the generic models again. All of
// the tests need the tag long, but most also run under the race detector without it.
//
// Allocations and CPU time are counted for the whole process, so a test that counts them must not
// be parallel. A test that limits them runs in virtual time, where a slow machine adds no
// background work.
//
// # Crowds
//
// Concurrent callers share work, and a slow caller does not delay the others. The tests compare the
// cost of one caller with the cost of many. This command runs them with 100,000 items and 200
// callers, and prints the costs:
//
//	go test -v -tags long -run 'Crowds|ShareWork' ./gossip/internal/tests/scenarios -full
//
// # Deps
//
// An operation-based model gets each update after its dependencies, no matter how its node received
// them. A transfer of such updates takes at most twice the size of their values.
//
// # Devices
//
// Servers have stream clients that come and go (gossip.SyncConfig.Client). TestDeviceFleet has an
// exact oracle, which knows only the calls that succeeded. Each key is written once, and is deleted
// only by a node that shows it. The flags -devices and -for set the size of a run.
//
// The grids sync a device over a line with a given round-trip time and rate. Each sync must deliver
// everything within a time that follows from those two.
//
// # Registry
//
// A service registry stays correct while its members withdraw, return, or take over from others.
//
// # Stream cost
//
// The tests measure what a stream client costs three servers. This command prints the figures in
// bench/RESULTS.md, which describes the method:
//
//	go test -v -tags long,soak -run Measure ./gossip/internal/tests/scenarios
package scenarios

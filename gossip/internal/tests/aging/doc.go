// Package aging tests that a cluster's costs depend on its live data and live members, not on its history.
//
// The test runs real nodes on an in-memory network in virtual time. It keeps the amount of live data
// constant, and replaces the processes in rolling deploys, during which some of them crash. Each workload
// has an oracle made of plain Go values, and is checked after every start and every deploy. The test
// measures the cluster when it is new and when it is old, and compares counts of bytes and objects. It never
// compares times.
//
//	go test -tags long ./gossip/internal/tests/aging -cpu 1 -timeout 2h -v -starts 2400
//
// Any logged warning fails the test.
//
// To cover another data type, add it to process and allWorkloads. To cover another cost, add it to
// cluster.measure.
package aging

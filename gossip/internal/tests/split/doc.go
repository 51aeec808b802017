// Package split tests what happens when a partition outlasts gossip.Config.ExcludeAfter, so that each side acts as
// the whole cluster. Its scripts use the public API, an in-memory network, and virtual time.
//
//	go test -tags long ./gossip/internal/tests/split
package split

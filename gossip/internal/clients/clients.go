// Package clients gives the node the engine's operations for gossip.SyncConfig.Client, which the
// engine's API does not offer. Package engine sets the variables when it is initialized. Each
// engine argument is an *engine.Engine.
package clients

import "time"

var (
	// Exclude makes a node whose stream has ended stop counting toward the majority. The engine
	// must be locked for writing.
	Exclude func(engine any, now time.Time, name string)

	// AreAwaited reports whether collection waits for absent nodes that seem to have been stream
	// peers. It takes O(nodes). The engine must be locked, at least for reading.
	AreAwaited func(engine any) bool

	// AreExclusionsShared reports whether a member that is staying has acknowledged this node's
	// seats during the current handoff. The engine must be locked, at least for reading.
	AreExclusionsShared func(engine any) bool
)

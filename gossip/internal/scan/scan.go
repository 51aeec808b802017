// Package scan lets the node read the updates of one space, which the engine's API does not offer.
package scan

import (
	"iter"

	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// Space returns the updates that an *engine.Engine retains in a space now, in dot order. The engine
// must be locked for writing during the call. The iterator needs no lock, and can be used once.
// Each update is valid only until the loop body returns, but a shallow copy stays valid.
//
// Package engine sets Space when it is initialized.
var Space func(engine any, space string) iter.Seq[*model.Update]

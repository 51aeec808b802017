package engine

import (
	"iter"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
)

// KnownNodes iterates over the nodes of which this one has any record, with repetitions. It yields
// this node first, then its peers, and past nodes last. The epoch is 0 if the record does not show
// that the node has ever replicated, as when only membership has listed it. It is safe for
// concurrent readers.
func (e *Engine) KnownNodes() iter.Seq[clock.Replica] {
	return func(yield func(clock.Replica) bool) {
		add := func(name string, epoch uint64) bool {
			if epoch == 1 { // records use it for an unknown epoch
				epoch = 0
			}
			return yield(clock.Replica{Node: name, Epoch: epoch})
		}

		if !yield(e.state.Self) {
			return
		}
		for _, p := range e.peers.all {
			if !add(p.name, p.epoch) {
				return
			}
		}
		for _, epochs := range []map[string]uint64{e.voters.absent.epochs, e.voters.former, e.voters.remote} {
			for name, epoch := range epochs { // order: the engine does not act on the result
				if !add(name, epoch) {
					return
				}
			}
		}
		for _, r := range e.state.Replicas {
			if !add(r.ID.Node, r.ID.Epoch) {
				return
			}
		}
		for name, epoch := range e.state.Retired.LastEpochs() {
			if !add(name, epoch) {
				return
			}
		}
		for name := range e.voters.seats.Names() {
			if !add(name, 0) {
				return
			}
		}
	}
}

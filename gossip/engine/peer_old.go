package engine

import "github.com/insecure-scuttlebutt/scuttlebutt/gossip/message"

// A list or text erases removed elements with an update that supersedes their insert. Release 0.13
// retains both updates, and reads the same value from them. Its state hash for such a space can
// therefore differ permanently, although nothing is wrong. A node neither sends it that hash nor
// compares its own. Resyncs, which remove the updates whose tombstones were collected, still cover
// those spaces.

// oldPeers holds the names of the peers and followers that run release 0.13.
type oldPeers map[string]bool

// SetOldPeer records whether a member, a stream peer, or a follower runs release 0.13. Call it with
// false once the node is gone.
func (e *Engine) SetOldPeer(name string, isOld bool) {
	if isOld {
		e.oldPeers[name] = true
	} else {
		delete(e.oldPeers, name)
	}
}

// HasOldPeers implements [model.Tx].HasOldPeers.
func (h HostRules) HasOldPeers() bool { return len(h.engine.oldPeers) > 0 }

// mayDiffer reports whether a correct peer can have another state hash for the space of h.
func (o oldPeers) mayDiffer(p *peer, h message.SpaceHash) bool {
	return o[p.name] && (h.Type == "list" || h.Type == "text")
}

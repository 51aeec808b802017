package sim

// This file drives the initial sync of a node, for Config.InitialSync.

// beginStartup marks a new incarnation as starting. It must have loaded its store.
func (n *Node) beginStartup() {
	n.starting = n.sim.cfg.InitialSync
	if n.starting {
		n.engine.SetStarting(true)
		n.engine.DeferVote()
	}
}

// awaitPeers makes a starting node wait for the state of the peers that it has been told about.
func (n *Node) awaitPeers() {
	if n.starting {
		n.engine.Await(n.Clock())
	}
}

// pollStartup ends the startup once the node is synced, and the members count its vote.
func (n *Node) pollStartup() {
	if !n.starting {
		return
	}
	if synced, _ := n.engine.Synced(n.Clock()); !synced {
		return
	}
	if counted, _ := n.engine.ClaimVote(n.Clock()); !counted {
		return
	}
	n.starting = false
	n.engine.SetStarting(false)
	n.sim.counts.add(countSynced, 1)
	n.sim.trace.event(n.sim, "synced", n)
}

// Starting reports whether the node has yet to complete its initial sync. It is false without Config.InitialSync.
func (n *Node) Starting() bool { return n.starting }

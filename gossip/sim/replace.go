package sim

import "github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine"

// Replaced is a suspended process whose node name another process has taken over.
type Replaced struct {
	node   *Node
	engine *engine.Engine
}

// Replace suspends the node's process and starts an empty one under the same name. The old process
// receives no more messages, but can hand off its updates with [Replaced.HandOver].
func (n *Node) Replace() *Replaced {
	old := &Replaced{n, n.engine}
	n.epochs = append(n.epochs, n.engine.Self().Epoch+1) // what it hands over has this one: no process starts so soon after another
	n.sim.trace.event(n.sim, "replace", n)
	n.sim.Restart(n, false)
	return old
}

// HandOver gives the updates that only the replaced process may have to heir, the handoff node,
// which passes them on to the cluster. The handoff node must have a different name and must have
// been admitted. HandOver returns the number of updates, which excludes those that either side
// knows the cluster to have.
func (r *Replaced) HandOver(heir *Node) int {
	s := heir.sim
	known := max(r.engine.Published(), heir.engine.Head(r.engine.Self()))
	all, _ := r.engine.Bequest(r.node.Clock(), known)
	s.trace.event(s, "hand over", r.node, heir)
	s.done(heir, nil, nil, heir.engine.Inherit(heir.Clock(), all))
	return len(all)
}

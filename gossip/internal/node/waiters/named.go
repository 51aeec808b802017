package waiters

import "github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine"

// namedNodes tells which nodes one event may have made known to the engine. A message does so for
// the writers of its batches, and for the nodes that it retires. Any other event, such as a change of
// membership, may do so for every node, and so does the zero value.
type namedNodes struct {
	cluster string
	message *engine.Message // nil for any other event

	hashes map[string]bool // of the names in message; computed on first use, for all blocked calls
}

// mayInclude reports whether the event may concern the node whose name has the given hash.
func (n *namedNodes) mayInclude(hash string) bool {
	m := n.message
	if m == nil {
		return true
	}
	if len(m.Batches) == 0 && len(m.Retired) == 0 {
		return false
	}

	if n.hashes == nil {
		n.hashes = make(map[string]bool)
		for i := range m.Batches {
			n.add(m.Batches[i].Replica.Node)
		}
		for i := range m.Retired {
			n.add(m.Retired[i].Node)
		}
	}
	return n.hashes[hash]
}

func (n *namedNodes) add(name string) { n.hashes[string(nodeHash(n.cluster, name))] = true }

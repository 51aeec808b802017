package waiters

import (
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/message"
)

// namedNodes is the set of nodes that the engine may have learned of from one event. For a message,
// those are the writers of its batches and the nodes that it retires. For any other event, such as
// a change of membership, the set includes every node, as the zero value does.
type namedNodes struct {
	cluster string
	message *message.Message // nil for any other event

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

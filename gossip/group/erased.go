package group

import (
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/node/parts"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// erasures records when other nodes deleted their own entries for a group, until this node's copy
// has retired them. A stopped copy keeps the records for its next run, unless the host closes
// first.
type erasures map[string]time.Time

// noteErasure records whether u, the latest update of an entry, is a delete by that entry's node.
// Such a delete shows that the node has given up its copy. An absent entry does not, because
// another node may have swept it.
func (h *Host) noteErasure(u *model.Update) {
	group, node := splitKey(string(u.Key))
	h.mu.Lock()
	defer h.mu.Unlock()
	c := h.copies[group]
	if c == nil || node == h.self.Name {
		return
	}

	if u.IsTombstone() && u.Replica.Node == node {
		c.erased[node] = u.Time.Time()
	} else {
		delete(c.erased, node)
	}
}

// retireErased retires the nodes that have deleted their own entries. The group may have excluded
// one without learning of its departure, and would keep a reserve for it.
func (g *Group) retireErased() {
	h := g.host
	records := h.copyOf(g.name).erased
	h.mu.Lock()
	due := maps.Clone(records)
	h.mu.Unlock()

	for _, node := range slices.Sorted(maps.Keys(due)) {
		// The group can learn that a node has joined again before the directory does.
		err := parts.Of(g.Node).RetireErased(node, due[node])
		if errors.Is(err, gossip.ErrAlive) || g.Err() != nil {
			continue
		}

		h.mu.Lock()
		if records[node].Equal(due[node]) {
			delete(records, node)
		}
		h.mu.Unlock()
	}
}

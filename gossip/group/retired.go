package group

import (
	"context"
	"slices"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/node/parts"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// Groups follow the parent's retirement of a node only for in-memory copies, and not at once. A
// node that was retired by mistake could otherwise return, and bring back deleted keys. A stored
// copy can return at any time, so only Host.Forget gives it up.

// retiredGrace is how long after its failure the in-memory copies of a retired node are given up.
const retiredGrace = 10 * time.Minute

// giveUpTime returns when a node's in-memory copies are given up, or false unless the node is down
// and retired. If the parent does not know when the node failed, it counts from noticed.
func (h *Host) giveUpTime(node string, noticed time.Time) (_ time.Time, ok bool) {
	h.mu.Lock()
	_, isLive := h.live[node]
	h.mu.Unlock()
	if isLive {
		return time.Time{}, false
	}

	failed, isRetired := h.parent.Retirement(node)
	if failed.IsZero() {
		failed = noticed
	}
	return failed.Add(retiredGrace), isRetired
}

// isGivenUp reports whether the groups that no longer list a node may stop waiting for it.
func (h *Host) isGivenUp(node string) bool {
	at, ok := h.giveUpTime(node, time.Time{})
	return ok && !time.Now().Before(at)
}

// publishIncarnation rewrites this node's directory entry for one in-memory group, unless the
// parent node's incarnation has already written something. A retired node returns as a new
// incarnation, and nodes that never meet it learn that only from its updates. Without an update,
// they would apply the old retirement to the node's next outage.
func (h *Host) publishIncarnation(ctx context.Context) error {
	groups := h.running()
	i := slices.IndexFunc(groups, func(g *Group) bool { return !h.copyOf(g.name).stored })
	if i < 0 {
		return nil
	}
	if s := h.node.Status(); s.Vector.Version(s.Self) > 0 {
		return nil
	}

	key := keyOf(groups[i].name, h.self.Name)
	return h.directory.Edit(ctx, func(edit *model.MapEdit[entry]) error {
		e, ok := edit.Get(key)
		if !ok || e.Lost {
			return nil // publish corrects it, which is a write too
		}
		return edit.SetTTL(key, e, 0) // unlike Set, it writes an unchanged value
	})
}

// followRetirements retires, in a synced group, the nodes whose copies are missing or have been
// given up. The parent may no longer list them among its members, so it also checks those that the
// group awaits.
func (g *Group) followRetirements(parents []gossip.Member, waitingFor []string) {
	nodes := slices.Concat(waitingFor, parts.Of(g.Node).MissingVoters())
	for _, m := range parents {
		if !m.Live() {
			nodes = append(nodes, m.Name)
		}
	}

	h := g.host
	for _, node := range nodes {
		if e, _ := h.directory.Get(keyOf(g.name, node)); e.Missing {
			g.retireDeparted(node)
			continue
		}
		mayReturn := h.mayHaveCopy(g.name, node) || parts.Of(g.Node).IsParked(node)
		if h.isGivenUp(node) && !mayReturn {
			_ = g.Retire(h.ctx, node) // it fails if the node was not a member, or has returned
		}
	}
}

// Package mergeguard keeps a directory or a device that has moved from carrying one cluster's data
// into another.
//
// A cluster keeps a record of every node name that it has had, so two nodes that know no name in
// common have no common history. That alone is no reason to keep them apart, because new nodes have
// no history either. See "Unrelated clusters" in gossip/design/membership.md.
package mergeguard

import (
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/node/core"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/node/presence"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/util/logqueue"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport"
)

// Config describes the node that a Guard belongs to.
type Config struct {
	Core *core.Core
	Log  *logqueue.Queue
	Name string

	OwnTransport bool // the program has supplied the transport
}

// A Guard decides with which nodes one node must not merge, and reports the refusals. It is safe
// for concurrent use. Its methods take core.Mu, unless they say otherwise.
type Guard struct {
	cfg Config

	// NoteLoaded sets these before the node has a network.
	hasDir   bool
	isStored bool // see stored

	isSynced   atomic.Bool
	hasHadPeer atomic.Bool
	wasRefused atomic.Bool // by a seed

	mu       sync.Mutex
	refusals []refusal // oldest first
}

var _ transport.Guard = (*Guard)(nil)

// New returns the guard of a node.
func New(cfg Config) *Guard { return &Guard{cfg: cfg} }

// NoteLoaded records that the node has loaded its directory, and whether an earlier run was synced
// with it. core.Mu must be held.
func (g *Guard) NoteLoaded(wasSynced bool) {
	g.hasDir = true
	g.isSynced.Store(wasSynced)
	g.isStored = wasSynced && g.isEstablished()
}

// MarkSynced records that the node has completed its initial sync. It takes no lock.
func (g *Guard) MarkSynced() { g.isSynced.Store(true) }

// SetPeers records the number of live members other than this node. It takes no lock.
func (g *Guard) SetPeers(alive int) {
	if alive > 0 {
		g.hasHadPeer.Store(true)
	}
}

// isEstablished reports whether this node's claim has the established flag. Nodes that have only
// met each other while they wait for their seeds are not a cluster, even if they have written.
// core.Mu must be held.
func (g *Guard) isEstablished() bool {
	e := g.cfg.Core.Engine
	_, hasSource := e.SyncSources()
	hasCluster := g.isSynced.Load() || hasSource || e.IsCatchingUp()
	isOther := func(name string) bool { return name != g.cfg.Name }
	return hasCluster && slices.ContainsFunc(e.Spaces(), hasData) && g.hasReplicatedWith(isOther)
}

// hasData reports whether a space holds anything that a merge would carry into another cluster.
// Presence values end with their processes. The list of groups counts, and stands for their data.
func hasData(s engine.SpaceStatus) bool {
	isPresence := s.Type == presence.Type || s.Type == presence.MapType
	return s.Updates > 0 && !isPresence && !strings.HasPrefix(s.Space, core.ReservedPrefix)
}

// memberFlags returns this node's flags for its transport. core.Mu must be held.
func (g *Guard) memberFlags() (f flags) {
	if g.isEstablished() {
		f |= established
	}
	if g.isStored {
		f |= stored
	}
	if g.isStored && g.wasRefused.Load() && !g.hasHadPeer.Load() {
		f |= misplaced
	}
	if g.cfg.OwnTransport {
		f |= listedEarly
	}
	return f
}

// claimWith returns this node's encoded claim. core.Mu must be held.
func (g *Guard) claimWith(f flags) []byte {
	return claim{flags: f, name: g.cfg.Name, names: sample(g.cfg.Core.Engine.KnownNodes())}.encode()
}

// knowsAny reports whether this node knows one of the names in a claim. core.Mu must be held.
func (g *Guard) knowsAny(c claim) bool {
	for id := range g.cfg.Core.Engine.KnownNodes() {
		counts := id.Epoch != 0 || !c.flags.has(listedEarly)
		if counts && slices.Contains(c.names, hashName(id.Node)) {
			return true
		}
	}
	return false
}

// hasReplicatedWith reports whether this node knows that a node for which isWanted returns true
// has replicated in its cluster. core.Mu must be held.
func (g *Guard) hasReplicatedWith(isWanted func(name string) bool) bool {
	for id := range g.cfg.Core.Engine.KnownNodes() {
		if id.Epoch != 0 && isWanted(id.Node) {
			return true
		}
	}
	return false
}

// Claim implements [transport.Guard].
func (g *Guard) Claim() []byte {
	defer g.cfg.Core.Mu.RUnlock(g.cfg.Core.Mu.RLock())
	return g.claimWith(g.memberFlags())
}

// Refuses implements [transport.Guard].
func (g *Guard) Refuses(encoded []byte) bool {
	theirs, ok := decode(encoded)
	if !ok {
		return false
	}

	defer g.cfg.Core.Mu.RUnlock(g.cfg.Core.Mu.RLock())
	return needCommonName(g.memberFlags(), theirs.flags) && !g.knowsAny(theirs)
}

// Doubts reports whether the members that a transport has found without a guard may be those of
// an unrelated cluster.
func (g *Guard) Doubts(members []transport.Member) bool {
	live := map[string]bool{}
	for _, m := range members {
		if m.Live() && !m.Self {
			live[m.Name] = true
		}
	}
	if !g.isStored || len(live) == 0 {
		return false
	}

	defer g.cfg.Core.Mu.RUnlock(g.cfg.Core.Mu.RLock())
	return !g.hasReplicatedWith(func(name string) bool { return live[name] })
}

// StreamClaim returns the claim for the header of a stream, or nil if no stream can be refused.
// Without a directory, a server begins a new history at each start, and its clients refill it.
func (g *Guard) StreamClaim() []byte {
	if !g.hasDir {
		return nil
	}

	defer g.cfg.Core.Mu.RUnlock(g.cfg.Core.Mu.RLock())
	if !g.isEstablished() {
		return nil
	}
	return g.claimWith(established)
}

// MayBeUnrelated reports whether both arguments are claims, and have no name in common. Both ends
// of a stream get the same result. Claims are only samples, so each end must then ask
// [Guard.Recognizes].
func MayBeUnrelated(a, b []byte) bool {
	first, firstOK := decode(a)
	second, secondOK := decode(b)
	isShared := func(hash uint64) bool { return slices.Contains(second.names, hash) }
	return firstOK && secondOK && !slices.ContainsFunc(first.names, isShared)
}

// Recognizes reports whether this node knows any of the names in a claim.
func (g *Guard) Recognizes(encoded []byte) bool {
	theirs, _ := decode(encoded)
	defer g.cfg.Core.Mu.RUnlock(g.cfg.Core.Mu.RLock())
	return g.knowsAny(theirs)
}

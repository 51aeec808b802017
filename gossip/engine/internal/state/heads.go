package state

import (
	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine/internal/members"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/message"
)

// A headTable holds the heads of the replicas that are known to exist, but from which this node
// has no update yet.
type headTable struct {
	versions   map[clock.Replica]clock.Version
	isFull     bool // a head was ignored because of MaxReplicas
	isOutdated bool // a retirement has changed since TrimHeads
}

// Heads returns the highest known version of each replica that is not in State.Replicas. The
// caller must not modify the map.
func (st *State) Heads() map[clock.Replica]clock.Version { return st.heads.versions }

// HasTooManyHeads reports whether a head was ever ignored because of Config.MaxReplicas. This node
// may then lack updates without knowing it.
func (st *State) HasTooManyHeads() bool { return st.heads.isFull }

// RecordHead records that a replica has written up to a version, whether or not this node has those
// updates (R7).
func (st *State) RecordHead(id clock.Replica, version clock.Version) {
	if version == 0 {
		return
	}
	if st.IsRetired(id) {
		final, ok := st.Final(id)
		if !ok || st.IsPruned(id) {
			return // missing updates of this replica are not awaited
		}
		version = min(version, final)
	}
	if r := st.Lookup(id); r != nil {
		if version > r.Head {
			st.touch(r)
			r.Head = version
		}
		return
	}
	if _, ok := st.heads.versions[id]; !ok && len(st.heads.versions) >= st.cfg.MaxReplicas {
		st.heads.isFull = true
		return
	}
	if version > st.heads.versions[id] {
		st.heads.versions[id] = version
		st.journal.head(id)
	}
}

// RecordHeads calls RecordHead for each entry of a digest.
func (st *State) RecordHeads(digest []message.DigestEntry) {
	if len(digest) < len(st.Replicas)/8 {
		for _, d := range digest {
			st.RecordHead(d.Replica, d.Version)
		}
		return
	}
	i := 0
	for _, d := range digest {
		for i < len(st.Replicas) && st.Replicas[i].ID.Compare(d.Replica) < 0 {
			i++
		}
		if st.Retired.Len() == 0 && i < len(st.Replicas) && st.Replicas[i].ID == d.Replica {
			if r := st.Replicas[i]; d.Version > r.Head {
				st.touch(r)
				r.Head = d.Version
			}
		} else {
			st.RecordHead(d.Replica, d.Version)
		}
	}
}

// ForgetHeads forgets the updates that are known to exist but have not arrived: those of unknown
// replicas, and those of the named nodes' replicas for which isCurrent is false.
func (st *State) ForgetHeads(nodes []string, isCurrent func(*Replica) bool) {
	for _, node := range nodes {
		for _, r := range st.Replicas.OfNode(node) {
			if !isCurrent(r) {
				st.touch(r)
				r.Head = r.Version
			}
		}
	}
	for id := range st.heads.versions { // order: TakeChanges sorts them
		st.journal.head(id)
	}
	clear(st.heads.versions)
}

// TrimHeads applies the merged retirements to the replicas that are known only by their heads. It
// visits all of those, so it runs once for all retirements of a message.
func (st *State) TrimHeads() {
	if !st.heads.isOutdated {
		return
	}
	st.heads.isOutdated = false
	for id, head := range st.heads.versions { // order: the entries are independent
		stage := st.Retired.Stage(id)
		if stage == members.Running {
			continue
		}
		switch final, _ := st.Final(id); {
		case stage == members.Pruned || final == 0:
			delete(st.heads.versions, id)
			st.journal.head(id)
		case head > final:
			st.heads.versions[id] = final
			st.journal.head(id)
		}
	}
}

// KnownReplicas returns the number of replicas that this node tracks, or knows to exist.
func (st *State) KnownReplicas() int { return len(st.Replicas) + len(st.heads.versions) }

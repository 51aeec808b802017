package engine

import (
	"slices"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
)

// In a large cluster everything that is new is passed on over all links, at first. Who
// gets an update that it has got over another link before refuses that writer's updates on
// this one (PRUNE): so for each writer a tree remains. When the link breaks over which they
// come, or exchanges bring them first again and again, they are asked for on others
// (GRAFT), and the tree grows anew. Rounds carry what is missing meanwhile.

// maxRelayedUpdates is how many updates of an exchange are passed on at most: more are of a node that
// catches up, and no news to others.
const maxRelayedUpdates = 64

// decideRelaying notes whether what is applied of a message is passed on.
func (bc *broadcaster) decideRelaying(m *Message) {
	n := 0
	for i := range m.Batches {
		n += len(m.Batches[i].Updates)
	}
	bc.relaying = (bc.isSparse() || bc.hasStreams) && (m.Kind == Live || n <= maxRelayedUpdates)
}

// versionsBefore returns what is known of the replicas of a message's batches, nil where
// it does not matter.
func (bc *broadcaster) versionsBefore(m *Message) []DigestEntry {
	if !bc.isSparse() {
		return nil
	}
	all := make([]DigestEntry, len(m.Batches))
	for i := range m.Batches {
		all[i] = bc.state.entryOf(m.Batches[i].Replica)
	}
	return all
}

// updateTrees notes over which links updates come first, and refuses the others'.
func (e *Engine) updateTrees(now time.Time, p *peer, m *Message, before []DigestEntry, out *Output) {
	if e.broadcast.links.To(p.name) == nil {
		return
	}
	var refused []DigestEntry
	for i, d := range before {
		b, r := &m.Batches[i], e.state.lookup(d.Replica)
		switch {
		case r == nil:
		case r.version > d.Version:
			if d.Version == 0 {
				e.broadcast.borrowTrees(r)
			}
			e.broadcast.writers.add(r, e.time.hlc.Last())
			e.broadcast.links.First(r, p.name)
		case b.Through > d.Version || len(b.Updates) == 0:
		case r.id.Node == p.name:
			e.broadcast.links.Direct(r, p.name)
		case e.broadcast.links.Again(r, p.name):
			refused = append(refused, d)
		}
	}
	e.sendTreeMessages(now, p, Prune, refused, out)
}

// maxBorrowedTrees is how many trees a new writer follows. Not all nodes know the same writers at the same time: with
// several, they have enough in common to reach all but a few, and those ask for what they miss.
const maxBorrowedTrees = 4

// recentWindow is how long ago a writer may have written whose tree others follow. What has become of older trees is
// not known so well.
const recentWindow = 10 * time.Second

// recentWriters are the first ones, by replica, that have written a moment ago: more than are followed, so that there
// are enough when one of them writes no more.
type recentWriters []*replica

const maxRecentWriters = 4 * maxBorrowedTrees

func (r *replica) isRecent(now clock.Timestamp) bool { return r.changedAt.Add(recentWindow) > now }

// add notes that a link has brought news of a replica.
func (w *recentWriters) add(r *replica, now clock.Timestamp) {
	if slices.Contains(*w, r) {
		return
	}
	*w = slices.DeleteFunc(*w, func(o *replica) bool { return !o.isRecent(now) })
	i, _ := slices.BinarySearchFunc(*w, r, func(o, r *replica) int { return o.id.Compare(r.id) })
	if i < maxRecentWriters {
		*w = slices.Insert(*w, i, r)
		*w = (*w)[:min(len(*w), maxRecentWriters)]
	}
}

// borrowTrees lets the first updates of a new writer take trees that are there: those of the first writers that
// have written a moment ago. If there are none, they go over all links.
func (bc *broadcaster) borrowTrees(r *replica) {
	if own := bc.state.lookup(bc.state.self); own.isRecent(bc.time.hlc.Last()) {
		bc.writers.add(own, bc.time.hlc.Last())
	}
	var others []*replica
	for _, o := range bc.writers {
		if o != r && o.isRecent(bc.time.hlc.Last()) && len(others) < maxBorrowedTrees {
			others = append(others, o)
		}
	}
	bc.links.Follow(r, others...)
}

// graftAround finds other ways for what came over a link that broke.
func (e *Engine) graftAround(now time.Time, peer string, out *Output) {
	e.graft(now, peer, e.broadcast.links.Brings(peer), out)
}

// onMissedLive notes that an exchange has brought news of a replica. What was written a moment ago should have
// come over a link: the node may have been left out by the trees that a new writer has taken.
func (e *Engine) onMissedLive(now time.Time, r *replica, b *Batch, out *Output) {
	fresh := len(b.Updates) > 0 && b.Updates[len(b.Updates)-1].Time.Add(recentWindow) > e.time.hlc.Last()
	if e.broadcast.links.Missed(r, fresh) {
		e.graft(now, "", []*replica{r}, out)
	}
}

// graft asks for updates of replicas that do not come any more, but not the peer from which that is known.
func (e *Engine) graft(now time.Time, except string, lost []*replica, out *Output) {
	if len(lost) == 0 {
		return
	}
	ask := map[string][]DigestEntry{}
	for _, r := range lost {
		for _, l := range e.broadcast.links.Lose(r) {
			ask[l.Peer] = append(ask[l.Peer], e.state.entryOf(r.id))
		}
	}
	for _, l := range e.broadcast.links.All() {
		if p := e.peers.byName[l.Peer]; p != nil && l.Peer != except {
			e.sendTreeMessages(now, p, Graft, ask[l.Peer], out)
		}
	}
}

// sendTreeMessages sends a PRUNE or GRAFT, as many as it takes.
func (e *Engine) sendTreeMessages(now time.Time, p *peer, k Kind, all []DigestEntry, out *Output) {
	slices.SortFunc(all, func(a, b DigestEntry) int { return a.Replica.Compare(b.Replica) })
	for len(all) > 0 {
		m := e.newMessage(now, p, k, 0)
		m.Digest.Entries = all
		for len(m.Digest.Entries) > 1 && e.cfg.Codec.Size(m) > e.packer.maxListSize() {
			m.Digest.Entries = m.Digest.Entries[:len(m.Digest.Entries)/2]
		}
		all = all[len(m.Digest.Entries):]
		out.send(p.name, true, m)
	}
}

// onPrune sends no more of these replicas over the link to a peer.
func (e *Engine) onPrune(p *peer, m *Message) {
	l := e.broadcast.links.To(p.name)
	if l == nil {
		return
	}
	for _, d := range m.Digest.Entries {
		if r := e.state.lookup(d.Replica); r != nil {
			l.Refuse(r)
		}
	}
}

// onGraft sends these replicas over the link to a peer again, from what it has on. Those that came from there
// are lost here, too.
func (e *Engine) onGraft(now time.Time, p *peer, m *Message, out *Output) {
	l := e.broadcast.links.To(p.name)
	if l == nil {
		return
	}
	var lost []*replica
	for _, d := range m.Digest.Entries {
		r := e.state.lookup(d.Replica)
		if r == nil {
			continue
		}
		if l.Resume(r, d.Version) {
			out.Fresh = true
		}
		if e.broadcast.links.Source(r) == p.name {
			lost = append(lost, r)
		}
	}
	e.graft(now, p.name, lost, out)
}

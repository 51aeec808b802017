package engine

import (
	"cmp"
	"maps"
	"math"
	"slices"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine/internal/updates"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/message"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/store/record"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// A journal collects the changes to the persistent state until [Engine.Changes] is called. It
// records nothing unless it is on.
type journal struct {
	on            bool
	added         []*model.Update  // updates that entered the log; some may be in removed too
	removed       []clock.Dot      // updates that left the log
	replicas      []touchedReplica // replicas whose bounds may have changed
	heads         []clock.Replica  // replicas known only by their head, which has changed
	retired       []string         // nodes whose retirement records have changed
	seats         []string         // nodes whose seats have changed
	members       []string         // nodes that may have become or ceased to be members
	exempted      []uint64         // additions to accounting.exempt
	spaces        []*space         // spaces that are new, or whose model has changed
	life          record.Life      // the last Life that Changes returned
	doubts        bool             // state.doubts has changed
	ownerRecorded bool             // Changes has returned the owner
	scan          uint64           // identifies the snapshot being restored; see record.Check
	changes       record.Changes   // the reused result of Changes
}

// A touchedReplica is a replica whose bounds may have changed.
type touchedReplica struct {
	*replica
	stored bounds // the bounds that the store has
}

// bounds is the stored state of a replica, apart from its updates.
type bounds struct {
	version, horizon, floor, head, unaccounted clock.Version
	pruned                                     bool
}

// unknownBounds differs from the bounds of every replica, and so forces a new replica's bounds to
// be stored. The store may have an outdated head for it.
var unknownBounds = bounds{horizon: math.MaxUint64}

// include raises the bounds to cover a stored update with this version.
func (b *bounds) include(version clock.Version) {
	b.version = max(b.version, version)
	b.head = max(b.head, b.version)
}

func (r *replica) bounds() bounds {
	return bounds{r.version, r.horizon, r.floor, r.head, r.version - r.accounted, r.pruned}
}

func (r *replica) mark() record.Mark {
	return record.Mark{
		Replica: r.id, Version: r.version, Horizon: r.horizon, Floor: r.floor, Head: r.head, Over: r.pruned,
		Unaccounted: r.version - r.accounted,
	}
}

// touch must be called before the bounds of r change, or before r is released.
func (j *journal) touch(r *replica) {
	if j.on && r.journalIndex == 0 { // usually false, which saves copying the bounds
		j.touchFrom(r, r.bounds())
	}
}

// touchFrom is like touch, for a replica whose stored bounds are given.
func (j *journal) touchFrom(r *replica, stored bounds) {
	if j.on && r.journalIndex == 0 {
		j.replicas = append(j.replicas, touchedReplica{r, stored})
		r.journalIndex = int32(len(j.replicas))
	}
}

func (j *journal) add(o *updates.Hashed) {
	if j.on {
		j.added = append(j.added, o.Kept())
	}
}

func (j *journal) drop(d clock.Dot) {
	if j.on {
		j.removed = append(j.removed, d)
	}
}

// head records a change in state.heads.
func (j *journal) head(id clock.Replica) {
	if j.on {
		j.heads = append(j.heads, id)
	}
}

func (j *journal) retire(node string) {
	if j.on {
		j.retired = append(j.retired, node)
	}
}

func (j *journal) seat(node string) {
	if j.on {
		j.seats = append(j.seats, node)
	}
}

func (j *journal) member(node string) {
	if j.on {
		j.members = append(j.members, node)
	}
}

func (j *journal) exempt(hash uint64) {
	if j.on {
		j.exempted = append(j.exempted, hash)
	}
}

func (j *journal) attach(s *space) {
	if j.on && !slices.Contains(j.spaces, s) {
		j.spaces = append(j.spaces, s)
	}
}

func (j *journal) clear() {
	for _, r := range j.replicas {
		r.journalIndex = 0
	}
	clear(j.replicas)
	j.added = reuseBuffer(j.added)
	j.removed = reuseBuffer(j.removed)
	j.replicas = j.replicas[:0]
	j.heads = j.heads[:0]
	j.retired = j.retired[:0]
	j.spaces = j.spaces[:0]
	j.seats, j.members, j.exempted = nil, nil, nil
	j.doubts = false
}

// maxReusedRecords is the capacity of the largest buffer that the journal keeps.
const maxReusedRecords = 16 << 10

// reuseBuffer returns b cleared and emptied, or nil if it is too large to keep.
func reuseBuffer[T any](b []T) []T {
	if cap(b) > maxReusedRecords {
		return nil
	}
	clear(b)
	return b[:0]
}

// restart discards the recorded changes, and turns recording on or off.
func (j *journal) restart(on bool) {
	j.clear()
	if !on {
		j.changes = record.Changes{} // no later call to Changes would release the last result
	}
	j.on = on
}

// Changes returns the changes to store since the previous call, or nil if there are none. With
// Config.Persist, call it after every call that may change the state, and before the change becomes
// visible to others. The result is valid until the next call.
func (e *Engine) Changes() *record.Changes {
	if !e.state.journal.on {
		return nil
	}
	return e.state.takeChanges(e.lifeRecord(), e.voters.addRecords)
}

// takeChanges empties the journal, and returns its changes as a record, or nil if there are none.
// addVoters adds the records of the nodes whose seats or membership have changed.
func (st *state) takeChanges(life record.Life, addVoters func(c *record.Changes, seats, members []string)) *record.Changes {
	j := &st.journal
	c := &j.changes
	clear(c.Came) // let the garbage collector free superseded updates
	added, removed := c.Came[:0], c.Went[:0]
	*c = record.Changes{Went: j.removed, Marks: c.Marks[:0], Retired: c.Retired[:0], Spaces: c.Spaces[:0], Reopened: j.exempted}
	if len(j.removed) > 0 { // an update may have been added and removed, or removed and added again
		j.added = st.stillRetained(j.added)
	}
	c.Came = j.added
	for _, u := range c.Came {
		j.life.Clock = max(j.life.Clock, u.Time)
		if r := st.lookup(u.Replica); r != nil && r.journalIndex > 0 {
			j.replicas[r.journalIndex-1].stored.include(u.Version)
		}
	}
	for _, r := range j.replicas {
		switch current := st.replicas[r.id]; {
		case current == nil:
			c.Marks = append(c.Marks, record.Mark{Replica: r.id})
		case current != r.replica: // r was released, and its ID was revived since
		case r.bounds() != r.stored:
			c.Marks = append(c.Marks, r.mark())
		}
	}
	slices.SortFunc(j.heads, clock.Replica.Compare)
	for _, id := range slices.Compact(j.heads) {
		if st.lookup(id) == nil {
			c.Marks = append(c.Marks, record.Mark{Replica: id, Head: st.heads[id]})
		}
	}
	for _, node := range j.retired {
		if t := st.retired.Of(node); t != nil {
			c.Retired = append(c.Retired, *t)
		}
	}
	addVoters(c, j.seats, j.members)
	for _, s := range st.spaceOrder {
		if s.hadModel && !st.hasModelState(s) {
			s.hadModel = false
			j.attach(s)
		}
	}
	for _, s := range j.spaces {
		c.Spaces = append(c.Spaces, st.spaceRecord(s))
	}
	if j.doubts {
		c.Doubts = cmp.Or(st.doubts, &message.Doubts{})
	}
	if !j.ownerRecorded {
		j.ownerRecorded, c.Owner = true, st.ownerRecord()
	}
	// The clock advances with every message, so it is stored only along with other changes.
	if c.IsEmpty() || life.Clock < j.life.Clock {
		life.Clock = j.life.Clock
	}
	if life != j.life {
		life.Clock = st.time.hlc.Last()
		j.life, c.Life = life, new(life)
	}
	j.added, j.removed = added, removed // swap buffers with c
	j.clear()
	if c.IsEmpty() {
		return nil
	}
	return c
}

// Record turns the recording of changes for [Engine.Changes] on or off, and discards those recorded
// so far. It lets the caller take an incremental snapshot of an engine that does not have
// Config.Persist. With Config.Persist, recording stays on.
func (e *Engine) Record(on bool) { e.state.journal.restart(on || e.cfg.Persist) }

func (st *state) spaceRecord(s *space) record.Space {
	return record.Space{Name: s.name, Type: s.modelType, Modelled: st.hasModelState(s)}
}

// stillRetained removes from added the updates that have left the log since they were added. If several have the
// same dot, only the last can be retained.
func (st *state) stillRetained(added []*model.Update) []*model.Update {
	seen := make(map[clock.Dot]bool, len(added))
	for i, u := range slices.Backward(added) {
		if r := st.lookup(u.Replica); r == nil || !r.log.Has(u.Version) || seen[u.Dot] {
			added[i] = nil
		} else if i > 0 {
			seen[u.Dot] = true
		}
	}
	return slices.DeleteFunc(added, func(u *model.Update) bool { return u == nil })
}

func (st *state) ownerRecord() *record.Owner {
	return &record.Owner{Cluster: st.cfg.Cluster, Node: st.self.Node}
}

func (e *Engine) lifeRecord() record.Life {
	return record.Life{
		Epoch: e.state.self.Epoch, Clock: e.time.hlc.Last(), Collected: e.state.collected, Safe: e.voters.maxSafe,
		Unsure: e.IsUnsure(), Accounts: e.state.accounting.generation,
	}
}

// Standing returns all persistent state except the updates. A complete snapshot consists of this
// result, the updates from [Engine.RetainedAfter], and all [Engine.Changes] since the first of
// those calls.
func (e *Engine) Standing() *record.Changes {
	life := e.lifeRecord()
	c := &record.Changes{Owner: e.state.ownerRecord(), Life: &life, Doubts: e.state.doubts}
	for _, s := range e.state.spaceOrder {
		c.Spaces = append(c.Spaces, e.state.spaceRecord(s))
	}
	for _, r := range e.state.order {
		if r.bounds() != (bounds{}) {
			c.Marks = append(c.Marks, r.mark())
		}
	}
	for id, head := range e.state.heads { // order: sorted below
		c.Marks = append(c.Marks, record.Mark{Replica: id, Head: head})
	}
	slices.SortFunc(c.Marks, func(a, b record.Mark) int { return a.Replica.Compare(b.Replica) })
	c.Retired, c.Seats = e.state.retired.All(), e.voters.seats.All()
	c.Members, c.Former = e.voters.memberRecords(), e.voters.formerRecords()
	c.Reopened = slices.Sorted(maps.Keys(e.state.accounting.exempt))
	return c
}

// RetainedAfter returns up to limit retained updates that follow the dot after, in dot order. To
// iterate, start with the zero Dot, and then pass the dot of the last update returned until the
// result is empty. The state may change between calls.
func (e *Engine) RetainedAfter(after clock.Dot, limit int) []*model.Update {
	var all []*model.Update
	i, _ := e.state.order.search(after.Replica)
	for _, r := range e.state.order[i:] {
		if r.id != after.Replica {
			after.Version = 0
		}
		for en := range r.log.After(after.Version) {
			if len(all) == limit {
				return all
			}
			all = append(all, en.Update)
		}
	}
	return all
}

package pack

import (
	"container/heap"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/message"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// A Source is a range of one replica's versions that are waiting to be sent.
type Source struct {
	Replica clock.Replica
	From    clock.Version // exclusive
	Through clock.Version
	Floor   clock.Version
	// Next returns the first retained update with a larger version, or nil.
	Next func(clock.Version) *model.Update
}

// SourcesOf returns a source for each candidate.
func SourcesOf(all []Candidate) []Source {
	sources := make([]Source, len(all))
	for i := range all {
		c := &all[i]
		sources[i] = Source{Replica: c.Replica, From: c.From, Through: c.Version, Floor: c.Floor, Next: c.Log.Next}
	}
	return sources
}

// CausalCut returns the version at which each source's batch must end, so that m holds the oldest
// writes of all sources. An update is later than its dependencies, so it is never sent before them.
//
// With those batches, in the order of the sources, m takes at most limit bytes. It gets no further
// write once it has maxUpdates updates. However small the limits are, it gets one write or one
// empty batch (R2).
func (p *Packer) CausalCut(m *message.Message, sources []Source, limit, maxUpdates int) []clock.Version {
	mg := newMerger(sources)
	for len(mg.queue) > 0 {
		isFull := mg.minBytes >= limit || mg.updates >= maxUpdates
		if isFull && len(mg.steps) > 0 {
			break
		}
		mg.takeOldest()
	}

	trial := *m
	size := func(steps int) int {
		trial.Batches = trial.Batches[:0]
		for _, b := range mg.batchesAfter(steps) {
			if b.Through > b.From {
				trial.Batches = append(trial.Batches, b)
			}
		}
		return p.Codec.Size(&trial)
	}
	steps := len(mg.steps)
	if steps > 1 && size(steps) > limit {
		steps = max(1, largest(steps-1, limit, size))
	}

	ends := make([]clock.Version, len(sources))
	for i, b := range mg.batchesAfter(steps) {
		ends[i] = b.Through
	}
	return ends
}

// AddOldest fills an empty message with a [Packer.CausalCut] of the candidates, whose batches take
// at most room bytes. It returns each candidate's last version that the message covers.
func (p *Builder) AddOldest(all []Candidate, maxUpdates, room int) []clock.Version {
	ends := p.packer.CausalCut(p.m, SourcesOf(all), min(p.base+room, p.packer.MaxMessage), maxUpdates)
	for i, c := range all {
		if ends[i] > c.From {
			c.Version = ends[i]
			ends[i], _ = p.Add(&c, message.MaxBatch, room)
		}
	}
	return ends
}

// A merger lists the writes of several sources by timestamp.
type merger struct {
	cursors   []cursor
	byReplica map[clock.Replica]*cursor
	queue     cursorQueue // the cursors that have not reached their end
	steps     []step
	updates   int // the number of updates in the steps
	minBytes  int // a lower bound on their encoded size
}

// A cursor is a position in a source.
type cursor struct {
	source *Source
	index  int
	end    clock.Version   // the last version that one batch can cover
	at     clock.Version   // the last version that the steps cover
	taken  []*model.Update // the updates up to at
	next   *model.Update   // nil if only holes are left
}

// A step extends the batch of one source by a write, or by holes.
type step struct {
	source  int
	through clock.Version
	updates int // in the whole batch
}

// minUpdateOverhead is the smallest encoded size of an update, apart from its value.
const minUpdateOverhead = 3

func newMerger(sources []Source) *merger {
	mg := &merger{cursors: make([]cursor, len(sources)), byReplica: make(map[clock.Replica]*cursor, len(sources))}
	for i := range sources {
		s, c := &sources[i], &mg.cursors[i]
		*c = cursor{source: s, index: i, end: min(s.Through, s.From+message.MaxSpan)}
		if s.From < s.Through {
			c.moveTo(s.From)
			mg.byReplica[s.Replica] = c
			mg.queue = append(mg.queue, c)
		}
	}
	heap.Init(&mg.queue)
	return mg
}

func (c *cursor) moveTo(version clock.Version) {
	c.at = version
	c.next = c.source.Next(version)
	if c.next != nil && c.next.Version > c.end {
		c.next = nil
	}
}

// takeOldest adds a step for the oldest write. The last step of a source also covers the holes at
// its end.
func (mg *merger) takeOldest() {
	c := mg.queue[0]
	first := c.next
	for c.next != nil && IsJoined(first, c.next) && len(c.taken) < message.MaxBatch {
		u := c.next
		mg.coverHoles(u)
		mg.updates++
		mg.minBytes += minUpdateOverhead + len(u.Value)
		c.taken = append(c.taken, u)
		c.moveTo(u.Version)
	}

	if c.next == nil {
		c.at = c.end
		heap.Pop(&mg.queue)
	} else {
		heap.Fix(&mg.queue, 0)
	}
	mg.addStep(c)
}

// coverHoles adds a step for each dependency of u that is no longer retained. The receiver waits
// until its vector covers that hole, and the update after the hole may be much later than u.
func (mg *merger) coverHoles(u *model.Update) {
	for _, d := range u.Deps.All() {
		c := mg.byReplica[d.Replica]
		if c == nil || c.next == nil || d.Replica == u.Replica {
			continue
		}
		if c.at < d.Version && d.Version < c.next.Version {
			c.at = d.Version
			mg.addStep(c)
		}
	}
}

func (mg *merger) addStep(c *cursor) {
	mg.steps = append(mg.steps, step{source: c.index, through: c.at, updates: len(c.taken)})
}

// batchesAfter returns the batch of each source after the first n steps.
func (mg *merger) batchesAfter(n int) []message.Batch {
	all := make([]message.Batch, len(mg.cursors))
	for i := range mg.cursors {
		s := mg.cursors[i].source
		all[i] = message.Batch{Replica: s.Replica, From: s.From, Through: s.From, Floor: s.Floor}
	}
	for _, s := range mg.steps[:n] {
		all[s.source].Through = s.through
		all[s.source].Updates = mg.cursors[s.source].taken[:s.updates]
	}
	return all
}

// nextTime returns the timestamp of the next update, or 0 if only holes are left.
func (c *cursor) nextTime() clock.Timestamp {
	if c.next == nil {
		return 0
	}
	return c.next.Time
}

// cursorQueue is a heap of cursors, ordered by nextTime.
type cursorQueue []*cursor

func (q *cursorQueue) Len() int { return len(*q) }

func (q *cursorQueue) Less(i, j int) bool { return (*q)[i].nextTime() < (*q)[j].nextTime() }

func (q *cursorQueue) Swap(i, j int) { (*q)[i], (*q)[j] = (*q)[j], (*q)[i] }

func (q *cursorQueue) Push(c any) { *q = append(*q, c.(*cursor)) }

func (q *cursorQueue) Pop() any {
	last := len(*q) - 1
	c := (*q)[last]
	*q = (*q)[:last]
	return c
}

package pack

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine/internal/updates"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/message"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// Order selects which updates are sent first when a message cannot carry everything that the peer
// lacks. Each replica's updates are always sent in version order (paper, §3). Ties are broken at
// random for each message.
type Order uint8

const (
	// Hybrid gives half of the bytes to the replicas whose first pending update is oldest, and half
	// to those whose last pending update is newest. Either half can use the other's leftover room.
	// No replica starves, and new updates can bypass other replicas' backlogs.
	Hybrid Order = iota
	// Span starts with the replica of which the peer lacks the most versions, whether or not they
	// are retained. It does not need to examine updates.
	Span
	// Depth starts with the replica of which the peer lacks the most retained updates. It is the
	// paper's scuttle-depth. A replica that writes little must wait while others write a lot.
	Depth
	// Breadth sends the first pending update of every replica, then the second, and so on. It is
	// the paper's scuttle-breadth.
	Breadth
)

// String returns the name of the order in lower case.
func (o Order) String() string {
	if o > Breadth {
		return fmt.Sprintf("order %d", uint8(o))
	}
	return [...]string{"hybrid", "span", "depth", "breadth"}[o]
}

// A turn is the state of one candidate while a message is packed.
type turn struct {
	*Candidate
	maxUpdates int           // the limit for its batch
	sent       clock.Version // the last version that is in the message
	open       bool          // the message has a batch of it that can be extended
	done       bool          // nothing more of it is added
}

// A phase packs its turns in order, each to completion. It ends at the first update that would make
// the message exceed limit.
type phase struct {
	turns    []*turn
	limit    int  // for the whole message, in bytes
	skipOpen bool // skip the turns that an earlier phase has started
}

// plan orders the candidates for a message whose size is base bytes without batches, and at most
// limit with them.
func (p *Packer) plan(m *message.Message, all []Candidate, base, limit int) []phase {
	turns := make([]*turn, len(all))
	for i := range all {
		turns[i] = &turn{Candidate: &all[i], maxUpdates: message.MaxBatch, sent: all[i].From}
	}
	p.Rand.Shuffle(len(turns), func(i, j int) { turns[i], turns[j] = turns[j], turns[i] })
	switch p.Order {
	case Span:
		turns = descending(turns, (*Candidate).span)
	case Depth:
		turns = descending(turns, (*Candidate).pending)
	case Breadth:
		turns = descending(turns, func(c *Candidate) int { return min(c.pending(), 1) })
		p.allot(m, turns, limit)
	default:
		// The second half skips the replicas that the first has started. Otherwise a continuous
		// writer would come first in both.
		oldest := descending(turns, func(c *Candidate) clock.Timestamp { return ^c.FirstTime() })
		newest := descending(turns, (*Candidate).newestTime)
		return []phase{
			{turns: oldest, limit: base + (limit-base)/2},
			{turns: newest, limit: limit, skipOpen: true},
			{turns: oldest, limit: limit}, // uses the leftover room
		}
	}
	return []phase{{turns: turns, limit: limit}}
}

// descending returns a copy of turns, stably sorted by descending key.
func descending[K cmp.Ordered](turns []*turn, key func(*Candidate) K) []*turn {
	type keyed struct {
		key  K
		turn *turn
	}
	all := make([]keyed, len(turns))
	for i, t := range turns {
		all[i] = keyed{key(t.Candidate), t}
	}
	slices.SortStableFunc(all, func(a, b keyed) int { return cmp.Compare(b.key, a.key) })
	sorted := make([]*turn, len(all))
	for i, k := range all {
		sorted[i] = k.turn
	}
	return sorted
}

// allot sets the limit of each turn for Breadth. Rank k consists of every replica's kth pending
// update. The message gets as many whole ranks as fit, and part of the next. Only the order within
// that last rank matters, so one random order serves for all. A replica without retained updates
// has its empty batch at the end of the first rank.
func (p *Packer) allot(m *message.Message, turns []*turn, limit int) {
	ranks := 1
	for _, t := range turns {
		ranks = min(max(ranks, t.pending()), message.MaxBatch)
	}
	trial := *m
	trial.Batches = make([]message.Batch, 0, len(turns))
	peeked := make([][]*model.Update, len(turns))
	size := func(n int) int { // of the message with the first n updates, taken round-robin
		trial.Batches = trial.Batches[:0]
		for i, t := range turns {
			t.allow(n, i, len(turns))
			if t.maxUpdates > 0 {
				peeked[i] = t.Log.Peek(t.From, t.maxUpdates, peeked[i])
				us := peeked[i][:min(t.maxUpdates, len(peeked[i]))]
				trial.Batches = append(trial.Batches, message.Batch{Replica: t.Replica, From: t.From, Floor: t.Floor, Updates: us})
			}
		}
		return p.Codec.Size(&trial)
	}
	n := largest(len(turns)*ranks, limit, size)
	for i, t := range turns {
		t.allow(max(n, 1), i, len(turns)) // at least one update, whatever the limit (R2)
	}
}

// allow gives the turn, which has index i among all, its round-robin share of n updates.
func (t *turn) allow(n, i, all int) {
	t.maxUpdates = n / all
	if i < n%all {
		t.maxUpdates++
	}
}

// largest returns the largest n in [0, top] for which size(n) is at most limit. size must grow with
// n, and usually does so linearly. The search doubles n until it does not fit, so its cost does not
// depend on top. It then alternates between interpolation and bisection.
func largest(top, limit int, size func(int) int) int {
	low, high := 0, top+1 // low fits, high does not
	lowSize, highSize := size(0), 0
	for i := 0; high-low > 1; i++ {
		guess := low + (high-low)/2
		switch {
		case highSize == 0:
			guess = min(guess, max(2*low, 1))
		case i%2 == 0:
			guess = low + max(1, (high-low)*max(limit-lowSize, 0)/(highSize-lowSize))
		}
		if s := size(guess); s <= limit {
			low, lowSize = guess, s
		} else {
			high, highSize = guess, s
		}
	}
	return low
}

// A Candidate is a replica of which the receiver of a message lacks updates.
type Candidate struct {
	Replica  clock.Replica
	From     clock.Version // the receiver's version
	Version  clock.Version // the sender's version
	Floor    clock.Version // the highest version that the sender has collected
	Log      *updates.Log  // the sender's retained updates; read-only
	Arrivals Arrivals      // read-only

	// SupersededElsewhere is the highest version that was dropped for any reason but a later update
	// of the same replica. Only Gapless uses it.
	SupersededElsewhere clock.Version
}

// FirstTime returns the clamped timestamp of the first retained update that the peer lacks. If
// there is none, it returns the arrival time of the first missing version.
func (c *Candidate) FirstTime() clock.Timestamp {
	if u := c.Log.Next(c.From); u != nil {
		return c.Arrivals.clamp(u.Version, u.Time, maxBackdating)
	}
	return c.Arrivals.clamp(c.From+1, 0, 0)
}

// newestTime is like FirstTime, for the last update.
func (c *Candidate) newestTime() clock.Timestamp {
	if u := c.Log.Latest(); u != nil && u.Version > c.From {
		return c.Arrivals.clamp(u.Version, u.Time, maxBackdating)
	}
	return c.Arrivals.clamp(c.Version, 0, 0)
}

// maxBackdating is how long before its arrival an update may claim to have been written. It limits
// the priority that a wrong clock can gain.
const maxBackdating = clock.Timestamp(30_000) << 16

// span returns how many versions the peer is behind.
func (c *Candidate) span() uint64 { return uint64(c.Version - c.From) }

// pending returns how many retained updates the peer lacks. It takes O(log n + chunks).
func (c *Candidate) pending() int { return c.Log.CountAfter(c.From) }

// end returns the last version of the candidate's batch, if all of it fits.
func (c *Candidate) end() clock.Version { return min(c.Version, c.From+message.MaxSpan) }

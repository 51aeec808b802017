package pack

import (
	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine/internal/updates"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/message"
)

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

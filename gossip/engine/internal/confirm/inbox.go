package confirm

import (
	"slices"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/message"
)

// A Request is a peer's request to acknowledge its writes.
type Request struct {
	From   string
	Writes []message.DigestEntry

	arrived time.Time
}

// An Inbox holds the unanswered requests of peers, at most one for each.
type Inbox struct {
	// Timeout is how long a request is kept. A peer that is still waiting repeats it before then.
	Timeout time.Duration

	requests []Request
}

// Add adds a request, in place of any earlier one from the same peer. It copies writes.
func (in *Inbox) Add(now time.Time, from string, writes []message.DigestEntry) {
	in.Forget(from)
	in.requests = append(in.requests, Request{from, slices.Clone(writes), now})
}

// Forget drops the request of a peer.
func (in *Inbox) Forget(from string) {
	in.requests = slices.DeleteFunc(in.requests, func(r Request) bool { return r.From == from })
}

// Ready removes and returns, in order of arrival, the requests for whose writes has returns true. It
// also drops the requests that have timed out.
func (in *Inbox) Ready(now time.Time, has func(clock.Dot) bool) (ready []Request) {
	lacks := func(d message.DigestEntry) bool { return !has(clock.Dot(d.Entry)) }
	in.requests = slices.DeleteFunc(in.requests, func(r Request) bool {
		switch {
		case now.Sub(r.arrived) >= in.Timeout:
		case slices.ContainsFunc(r.Writes, lacks):
			return false
		default:
			ready = append(ready, r)
		}
		return true
	})
	return ready
}

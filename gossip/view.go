package gossip

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// A View is one member's report of its own health, as returned by [Views]. It can be encoded as
// JSON, with the field names as keys.
//
// Name, Addr, and State come from the node that was passed to Views. The fields after Error come
// from the member, and are zero if it has failed, has left, or did not answer.
type View struct {
	// Name is the member's name.
	Name string

	// Addr is the member's address.
	Addr string

	// State is "alive", "suspect", "failed", or "left".
	State string

	// Error explains why an alive or suspect member gave no report. It is empty otherwise.
	Error string

	// Started is the time at which the member started, by its own clock.
	Started time.Time

	// Members lists the nodes that the member knows, including itself, sorted by name.
	Members []ViewMember

	// Links lists the nodes to which the member has a connection for live updates.
	Links []string

	// Unreached lists the nodes that are alive but that the member cannot connect to, for example
	// because the network between the two is down.
	Unreached []string

	// Written is the number of updates that the member has written since it started.
	Written uint64

	// Received is the number of updates from other nodes that it has applied since it started.
	Received uint64

	// News is the replication delay of the most recent update from another node: the update's age
	// on arrival. It has millisecond resolution and is at least one millisecond, or zero if no
	// update has arrived.
	News time.Duration

	// Lacks is the member's [Status.Pending].
	Lacks uint64

	// CatchUp is the member's [Status.CatchUp].
	CatchUp CatchUp

	// Clean is the member's [Status.Clean].
	Clean bool

	// Synced is the member's [Status.Synced].
	Synced bool

	// Spaces is the member's [Status.Spaces].
	Spaces []engine.SpaceStatus

	// Oldest is the member's [Status.Oldest].
	Oldest time.Time

	// Waiting is the member's [Status.Waiting].
	Waiting []string

	// WaitingFor is the member's [Status.WaitingFor].
	WaitingFor []string

	// ClockAhead is the member's [Status.ClockAhead].
	ClockAhead time.Duration

	// Writers is the number of writes currently blocked by flow control.
	Writers int

	// Store is the member's [Status.Store].
	Store StoreStatus

	// FailedSeeds is the member's [Status.FailedSeeds].
	FailedSeeds []transport.SeedFailure

	// FailedReloads is the member's [Status.FailedReloads].
	FailedReloads []ReloadFailure

	// Strangers is the number of messages that the member rejected because the sender had a
	// different key or cluster name.
	Strangers uint64
}

// A ViewMember is an entry in another node's member list.
type ViewMember struct {
	// Name is the member's name.
	Name string

	// State is "alive", "suspect", "failed", or "left".
	State string
}

// Views returns a [View] of each member of n's cluster, including n, sorted by name. It queries the
// members concurrently over the cluster's transport, and waits up to two seconds for their answers,
// or until the context ends.
func Views(ctx context.Context, n *Node) []View {
	ctx, cancel := context.WithTimeout(ctx, askOthers)
	defer cancel()
	members := n.Members()
	views := make([]View, len(members))
	var asked sync.WaitGroup
	for i, m := range members {
		asked.Go(func() {
			if m.State == transport.Alive || m.State == transport.Suspect {
				views[i] = askView(ctx, n, m.Name)
			}
			views[i].Name, views[i].Addr, views[i].State = m.Name, m.Addr, m.State.String()
		})
	}
	asked.Wait()
	return views
}

func askView(ctx context.Context, n *Node, name string) View {
	if name == n.cfg.Name {
		return ownView(n)
	}
	r, err := n.notes.ask(ctx, name, question{View: true})
	if err != nil {
		return View{Error: err.Error()}
	}
	if r.View == nil {
		return View{Error: "the node's reply has no status information"}
	}
	return *r.View
}

// ownView returns what this node says of itself.
func ownView(n *Node) View {
	var s Status
	n.status(&s, func() {})
	v := View{
		Started: n.began, Written: s.Stats.UpdatesWritten, Received: s.Stats.UpdatesApplied,
		News: n.news.age(s.ClockAhead), Lacks: s.Pending, CatchUp: s.CatchUp, Clean: s.Clean, Synced: s.Synced, Spaces: s.Spaces,
		Oldest: s.Oldest, Waiting: s.Waiting, WaitingFor: s.WaitingFor,
		ClockAhead: s.ClockAhead, Store: s.Store, FailedSeeds: s.FailedSeeds, FailedReloads: s.FailedReloads, Strangers: strangers(n.transport),
	}
	if n.throttle != nil {
		v.Writers = int(n.throttle.waiting.Load())
	}
	for _, m := range n.Members() {
		v.Members = append(v.Members, ViewMember{m.Name, m.State.String()})
	}
	if n.linker != nil {
		for _, l := range n.linker.Links(nil) {
			v.Links = append(v.Links, l.Peer)
		}
		slices.Sort(v.Links)
	}
	v.Unreached = unreached(n)
	return v
}

// unreached returns the members that take part, as membership has it, and to which this node cannot
// connect.
func unreached(n *Node) []string {
	p, ok := n.transport.(transport.Prober)
	if !ok {
		return nil
	}
	members := n.Members()
	return slices.DeleteFunc(p.Unreached(), func(name string) bool {
		return !slices.ContainsFunc(members, func(m Member) bool { return m.Name == name && m.State == transport.Alive })
	})
}

// strangers returns how many messages were refused because of their key or cluster name.
func strangers(t transport.Transport) uint64 {
	c, ok := t.(transportCounters)
	if !ok {
		return 0
	}
	counts := c.Counters()
	return counts["reject_key"] + counts["reject_label"]
}

// news is the latest update of another node: when it came, and when it was written.
type news struct {
	came    atomic.Int64 // by the node's own clock, in milliseconds since 1970
	written atomic.Int64
}

// note notes what has changed, if the last of it is another node's.
func (a *news) note(self string, changed []model.Change) {
	if len(changed) == 0 {
		return
	}
	if u := changed[len(changed)-1].New; u != nil && u.Replica.Node != self {
		a.came.Store(time.Now().UnixMilli())
		a.written.Store(u.Time.Time().UnixMilli())
	}
}

// age returns how old that was, for a clock that is so far ahead.
func (a *news) age(ahead time.Duration) time.Duration {
	if a.came.Load() == 0 {
		return 0
	}
	return max(time.Duration(a.came.Load()-a.written.Load())*time.Millisecond-ahead, time.Millisecond)
}

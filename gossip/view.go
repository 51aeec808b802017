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

// View is what a node says of itself to people who look after the cluster: see [Views]. It has a
// JSON form, with the names of the fields.
type View struct {
	Name  string
	Addr  string
	State string // "alive", "suspect", "failed" or "left", as the node has it that was asked for Views
	Error string // why the node did not say more: then the rest is empty

	Started time.Time    // when its process began
	Members []ViewMember // whom it knows, by name, itself included
	Links   []string     // members to which it has a connection for live updates
	// Unreached are members that are there, as others say, and to which it cannot connect: the network
	// between them is cut.
	Unreached []string
	Written   uint64 // updates, in this process
	Received  uint64 // updates of others, in this process
	// News is how old the latest update of another node was when it came, to the millisecond, and at
	// least one; 0: none has come.
	News time.Duration
	// Lacks is how many updates its peers have and it does not, as last seen.
	Lacks   uint64
	CatchUp CatchUp
	Clean   bool // its state is exact for all that it knows
	Synced  bool // it has what its peers had when it started
	Spaces  []engine.SpaceStatus
	// Oldest is the time of the oldest delete that waits to be collected, or zero if there is none.
	// Waiting gives the reasons, and WaitingFor names the nodes, as in [Status].
	Oldest      time.Time
	Waiting     []string
	WaitingFor  []string
	ClockAhead  time.Duration // of the cluster's time
	Writers     int           // writes that wait for their turn
	Store       StoreStatus
	FailedSeeds []transport.SeedFailure
	Strangers   uint64 // messages refused because their sender has another key or cluster id
}

// ViewMember is a member as another one has it.
type ViewMember struct {
	Name  string
	State string
}

// Views returns what all members say of themselves, by name. It asks them through the cluster, all
// at the same time, and waits for two seconds at most, or until ctx is done.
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
		return View{Error: "it says nothing of itself"}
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
		ClockAhead: s.ClockAhead, Store: s.Store, FailedSeeds: s.FailedSeeds, Strangers: strangers(n.transport),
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

// strangers returns how many messages were refused because of their key or cluster id.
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

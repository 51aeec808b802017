package swim

import (
	"container/list"
	"errors"
	"math"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport"
)

const maxName = 128 // bytes of a node's name

var (
	errBadMember = errors.New("invalid member name or address")
	errTooMany   = errors.New("too many members")
)

// roster is the list of members. memberlist's events feed it, called under
// memberlist's lock; so nothing here calls memberlist.
type roster struct {
	max         int
	removeAfter time.Duration
	suspectFor  func(nodes int) time.Duration // the longest that memberlist suspects a node

	mu       sync.Mutex
	self     transport.Member
	peers    map[string]*peer
	count    [transport.Left + 1]int  // of those, by state
	gone     list.List                // of those, *peer: who failed or left, the first one in front
	suspects list.List                // … and who is suspected
	at       map[netip.AddrPort]int32 // how many at each address are alive or suspect
	trackers []*tracker               // that have been read, and not stopped
	shared   tracker                  // of Transport.Changes
	list     []transport.Member       // sorted; nil: to be made
	changed  chan struct{}            // closed at the next change
	closed   bool
}

// peer is another node.
type peer struct {
	node  memberlist.Node // a copy: memberlist changes its own under its lock
	addr  netip.AddrPort
	text  string // addr
	state transport.State
	since time.Time     // when it got that state
	place *list.Element // in roster.gone or roster.suspects; nil: it is alive
}

func newRoster(cfg Config, self transport.Member) *roster {
	r := &roster{
		max:         cfg.MaxMembers,
		removeAfter: cfg.RemoveAfter,
		suspectFor: func(nodes int) time.Duration {
			lan := memberlist.DefaultLANConfig()
			scale := math.Max(1, math.Log10(math.Max(1, float64(nodes))))
			longest := scale * float64(cfg.SuspicionMult*lan.SuspicionMaxTimeoutMult)
			return time.Duration(longest * float64(cfg.ProbeInterval))
		},
		self:    self,
		peers:   map[string]*peer{},
		at:      map[netip.AddrPort]int32{},
		changed: make(chan struct{}),
	}
	r.shared.roster = r
	return r
}

// admit says whether memberlist may take a node in, or keep it.
func (r *roster) admit(n *memberlist.Node) error {
	if n.Name == "" || len(n.Name) > maxName || n.Port == 0 || len(n.Addr) != 4 && len(n.Addr) != 16 {
		return errBadMember
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if n.Name == r.self.Name || r.peers[n.Name] != nil || len(r.peers) < r.max || r.gone.Len() > 0 { // join forgets one of these
		return nil
	}
	return errTooMany
}

// join notes that a node is alive, perhaps at a new address.
func (r *roster) join(n *memberlist.Node) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if n.Name == r.self.Name {
		return
	}
	r.note(n.Name)
	p := r.peers[n.Name]
	if p == nil {
		if oldest := r.gone.Front(); len(r.peers) >= r.max && oldest != nil {
			r.forget(oldest.Value.(*peer))
		}
		p = &peer{}
		r.peers[n.Name] = p
	} else {
		r.leave(p)
	}
	ip, _ := netip.AddrFromSlice(n.Addr)
	if addr := netip.AddrPortFrom(ip.Unmap(), n.Port); addr != p.addr {
		p.addr, p.text = addr, addr.String()
	}
	p.node = *n
	r.enter(p, transport.Alive)
}

// forget drops a member that failed or left.
func (r *roster) forget(p *peer) {
	r.leave(p)
	r.noteForgotten(p.node.Name)
	delete(r.peers, p.node.Name)
	r.touch()
}

// move gives a member a state in place of the one that it has.
func (r *roster) move(p *peer, s transport.State) {
	r.note(p.node.Name)
	r.leave(p)
	r.enter(p, s)
}

// enter adds a member to those of a state.
func (r *roster) enter(p *peer, s transport.State) {
	p.state, p.since = s, time.Now()
	r.count[s]++
	if s <= transport.Suspect {
		r.at[p.addr]++
	}
	if s != transport.Alive {
		p.place = r.queue(s).PushBack(p)
	}
	r.touch()
}

// queue returns the list of the members in a state other than Alive.
func (r *roster) queue(s transport.State) *list.List {
	if s == transport.Suspect {
		return &r.suspects
	}
	return &r.gone
}

// leave takes a member out of those of its state.
func (r *roster) leave(p *peer) {
	r.count[p.state]--
	if p.state <= transport.Suspect {
		if r.at[p.addr]--; r.at[p.addr] == 0 {
			delete(r.at, p.addr)
		}
	}
	if p.place != nil {
		r.queue(p.state).Remove(p.place)
		p.place = nil
	}
}

// set gives a known node a state.
func (r *roster) set(name string, s transport.State) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if p := r.peers[name]; p != nil && p.state != s {
		r.move(p, s)
	}
}

// suspect marks a node that is believed alive, trust takes the mark away.
func (r *roster) suspect(name string) { r.swap(name, transport.Alive, transport.Suspect) }
func (r *roster) trust(name string)   { r.swap(name, transport.Suspect, transport.Alive) }

func (r *roster) swap(name string, from, to transport.State) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if p := r.peers[name]; p != nil && p.state == from {
		r.move(p, to)
	}
}

// sweep forgets members that failed or left long ago, and ends suspicions that
// memberlist must have ended, one way or the other, without telling.
func (r *roster) sweep(now time.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for e := r.gone.Front(); e != nil && now.Sub(e.Value.(*peer).since) >= r.removeAfter; e = r.gone.Front() {
		r.forget(e.Value.(*peer))
	}
	longest := r.suspectFor(len(r.peers) + 1)
	for e := r.suspects.Front(); e != nil && now.Sub(e.Value.(*peer).since) > longest; e = r.suspects.Front() {
		r.move(e.Value.(*peer), transport.Alive)
	}
}

// members returns the list and the channel that its next change closes.
func (r *roster) members() ([]transport.Member, <-chan struct{}) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.list == nil {
		r.list = r.all()
		slices.SortFunc(r.list, func(a, b transport.Member) int { return strings.Compare(a.Name, b.Name) })
	}
	return slices.Clone(r.list), r.changed
}

// all returns the members in any order. r.mu is held.
func (r *roster) all() []transport.Member {
	if r.closed {
		return nil
	}
	all := append(make([]transport.Member, 0, len(r.peers)+1), r.self)
	for _, p := range r.peers {
		all = append(all, p.member())
	}
	return all
}

func (p *peer) member() transport.Member {
	return transport.Member{Name: p.node.Name, Addr: p.text, State: p.state, Format: formatOf(p.node.Meta)}
}

// find returns a copy of a peer that a message can be sent to.
func (r *roster) find(name string) (peer, bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	p := r.peers[name]
	if p == nil || p.state == transport.Left {
		return peer{}, false
	}
	return *p, true
}

// process returns the process that has a name, in any state; nil: it is not known.
func (r *roster) process(name string) []byte {
	r.mu.Lock()
	defer r.mu.Unlock()
	if p := r.peers[name]; p != nil {
		return processOf(p.node.Meta)
	}
	return nil
}

// packetKey returns the key of who has a name, nil if there is none.
func (r *roster) packetKey(name string) []byte {
	r.mu.Lock()
	defer r.mu.Unlock()
	if p := r.peers[name]; p != nil {
		return packetKeyOf(p.node.Meta)
	}
	return nil
}

// isPresent reports whether a member at an address is alive or suspect.
func (r *roster) isPresent(a netip.AddrPort) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.at[a] > 0
}

// counts returns how many members are alive or suspect, and how many have failed.
func (r *roster) counts() (present, failed int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.count[transport.Alive] + r.count[transport.Suspect], r.count[transport.Failed]
}

// isAlone reports whether no other member is alive or suspect.
func (r *roster) isAlone() bool {
	present, _ := r.counts()
	return present == 0
}

// present returns where the members are that are alive or suspect.
func (r *roster) present() (all []contact) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, p := range r.peers {
		if p.state <= transport.Suspect {
			all = append(all, contact{p.addr, processOf(p.node.Meta)})
		}
	}
	return all
}

// failed returns where the members were that have failed.
func (r *roster) failed() (all []contact) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for e := r.gone.Front(); e != nil; e = e.Next() {
		if p := e.Value.(*peer); p.state == transport.Failed {
			all = append(all, contact{p.addr, processOf(p.node.Meta)})
		}
	}
	return all
}

// close empties the list for good and wakes all who wait.
func (r *roster) close() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.noteForgotten(r.self.Name)
	for name := range r.peers {
		r.noteForgotten(name)
	}
	r.closed = true
	r.touch()
}

// touch announces a change. r.mu is held.
func (r *roster) touch() {
	r.list = nil
	close(r.changed)
	r.changed = make(chan struct{})
}

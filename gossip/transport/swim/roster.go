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

const maxName = 128 // MaxName is the maximum length of a node's name, in bytes.

var (
	errBadMember = errors.New("invalid member name or address")
	errTooMany   = errors.New("too many members")
)

// A Roster is a node's member list. It is safe for concurrent use. memberlist's events update it
// while memberlist holds its lock, so it must never call memberlist.
type roster struct {
	max          int
	removeAfter  time.Duration
	maxSuspicion func(nodes int) time.Duration // how long memberlist suspects a node at most

	mu       sync.Mutex
	self     transport.Member
	peers    map[string]*peer
	count    [transport.Left + 1]int  // peers by state
	gone     list.List                // of *Peer: failed or left, oldest first
	suspects list.List                // of *Peer: suspect, oldest first
	liveAt   map[netip.AddrPort]int32 // number of alive or suspect peers at each address
	trackers []*tracker               // those that have been read and not stopped
	shared   tracker                  // used by Changes
	list     []transport.Member       // sorted cache; nil after a change
	changed  chan struct{}            // closed at the next change
	closed   bool
}

// A Peer is another node.
type peer struct {
	node     memberlist.Node // a copy, because memberlist modifies its own
	addr     netip.AddrPort
	addrText string // Addr as a string
	state    transport.State
	since    time.Time     // when State last changed
	elem     *list.Element // in Roster.gone or Roster.suspects; nil while the peer is alive
}

func newRoster(cfg Config, self transport.Member) *roster {
	r := &roster{
		max:         cfg.MaxMembers,
		removeAfter: cfg.RemoveAfter,
		maxSuspicion: func(nodes int) time.Duration {
			lan := memberlist.DefaultLANConfig()
			scale := math.Max(1, math.Log10(math.Max(1, float64(nodes))))
			longest := scale * float64(cfg.SuspicionMult*lan.SuspicionMaxTimeoutMult)
			return time.Duration(longest * float64(cfg.ProbeInterval))
		},
		self:    self,
		peers:   map[string]*peer{},
		liveAt:  map[netip.AddrPort]int32{},
		changed: make(chan struct{}),
	}
	r.shared.roster = r
	return r
}

// Admit returns an error if memberlist must not add or keep n.
func (r *roster) admit(n *memberlist.Node) error {
	if n.Name == "" || len(n.Name) > maxName || n.Port == 0 || len(n.Addr) != 4 && len(n.Addr) != 16 {
		return errBadMember
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if n.Name == r.self.Name || r.peers[n.Name] != nil || len(r.peers) < r.max || r.gone.Len() > 0 { // Join evicts a gone peer
		return nil
	}
	return errTooMany
}

// Join records that a node is alive, possibly at a new address.
func (r *roster) join(n *memberlist.Node) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if n.Name == r.self.Name {
		return
	}
	r.markChanged(n.Name)
	p := r.peers[n.Name]
	if p == nil {
		if oldest := r.gone.Front(); len(r.peers) >= r.max && oldest != nil {
			r.forget(oldest.Value.(*peer))
		}
		p = &peer{}
		r.peers[n.Name] = p
	} else {
		r.unindex(p)
	}
	ip, _ := netip.AddrFromSlice(n.Addr)
	if addr := netip.AddrPortFrom(ip.Unmap(), n.Port); addr != p.addr {
		p.addr, p.addrText = addr, addr.String()
	}
	p.node = *n
	r.index(p, transport.Alive)
}

// forget removes a peer that has failed or left.
func (r *roster) forget(p *peer) {
	r.unindex(p)
	r.markForgotten(p.node.Name)
	delete(r.peers, p.node.Name)
	r.notify()
}

// move changes the state of a peer.
func (r *roster) move(p *peer, s transport.State) {
	r.markChanged(p.node.Name)
	r.unindex(p)
	r.index(p, s)
}

// index gives p a state, and adds it to the counts and lists of that state.
func (r *roster) index(p *peer, s transport.State) {
	p.state, p.since = s, time.Now()
	r.count[s]++
	if s <= transport.Suspect {
		r.liveAt[p.addr]++
	}
	if s != transport.Alive {
		p.elem = r.queue(s).PushBack(p)
	}
	r.notify()
}

// queue returns the list of the peers in a state other than Alive.
func (r *roster) queue(s transport.State) *list.List {
	if s == transport.Suspect {
		return &r.suspects
	}
	return &r.gone
}

// unindex removes p from the counts and lists of its state.
func (r *roster) unindex(p *peer) {
	r.count[p.state]--
	if p.state <= transport.Suspect {
		if r.liveAt[p.addr]--; r.liveAt[p.addr] == 0 {
			delete(r.liveAt, p.addr)
		}
	}
	if p.elem != nil {
		r.queue(p.state).Remove(p.elem)
		p.elem = nil
	}
}

// Set changes the state of a node. It ignores unknown names.
func (r *roster) set(name string, s transport.State) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if p := r.peers[name]; p != nil && p.state != s {
		r.move(p, s)
	}
}

// Suspect marks an alive node as suspect.
func (r *roster) suspect(name string) { r.swap(name, transport.Alive, transport.Suspect) }
func (r *roster) trust(name string)   { r.swap(name, transport.Suspect, transport.Alive) }

func (r *roster) swap(name string, from, to transport.State) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if p := r.peers[name]; p != nil && p.state == from {
		r.move(p, to)
	}
}

// Sweep forgets the peers that failed or left long ago. It also clears suspicions that memberlist
// must have resolved by now, because memberlist does not report all of them.
func (r *roster) sweep(now time.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for e := r.gone.Front(); e != nil && now.Sub(e.Value.(*peer).since) >= r.removeAfter; e = r.gone.Front() {
		r.forget(e.Value.(*peer))
	}
	longest := r.maxSuspicion(len(r.peers) + 1)
	for e := r.suspects.Front(); e != nil && now.Sub(e.Value.(*peer).since) > longest; e = r.suspects.Front() {
		r.move(e.Value.(*peer), transport.Alive)
	}
}

// Members returns all members, sorted by name, and a channel that is closed at the next change.
func (r *roster) members() ([]transport.Member, <-chan struct{}) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.list == nil {
		r.list = r.all()
		slices.SortFunc(r.list, func(a, b transport.Member) int { return strings.Compare(a.Name, b.Name) })
	}
	return slices.Clone(r.list), r.changed
}

// all returns the members in no particular order. The caller holds r.mu.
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
	return transport.Member{Name: p.node.Name, Addr: p.addrText, State: p.state, Format: formatOf(p.node.Meta)}
}

// Find returns a copy of the named peer, unless it is unknown or has left.
func (r *roster) find(name string) (peer, bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	p := r.peers[name]
	if p == nil || p.state == transport.Left {
		return peer{}, false
	}
	return *p, true
}

// Incarnation returns the incarnation of the named peer, in any state, or nil if it is unknown.
func (r *roster) process(name string) []byte {
	r.mu.Lock()
	defer r.mu.Unlock()
	if p := r.peers[name]; p != nil {
		return processOf(p.node.Meta)
	}
	return nil
}

// PacketKey returns the published packet key of the named peer, or nil.
func (r *roster) packetKey(name string) []byte {
	r.mu.Lock()
	defer r.mu.Unlock()
	if p := r.peers[name]; p != nil {
		return packetKeyOf(p.node.Meta)
	}
	return nil
}

// IsLive reports whether a peer at the address is alive or suspect.
func (r *roster) isPresent(a netip.AddrPort) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.liveAt[a] > 0
}

// Counts returns the number of peers that are alive or suspect, and the number that have failed.
func (r *roster) counts() (live, failed int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.count[transport.Alive] + r.count[transport.Suspect], r.count[transport.Failed]
}

// IsAlone reports whether no peer is alive or suspect.
func (r *roster) isAlone() bool {
	live, _ := r.counts()
	return live == 0
}

// Live returns the peers that are alive or suspect.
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

// Failed returns the peers that have failed.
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

// Close makes the member list empty for good, and wakes all watchers. Live and Failed still return
// the last known peers.
func (r *roster) close() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.markForgotten(r.self.Name)
	for name := range r.peers {
		r.markForgotten(name)
	}
	r.closed = true
	r.notify()
}

// notify announces a change. The caller holds r.mu.
func (r *roster) notify() {
	r.list = nil
	close(r.changed)
	r.changed = make(chan struct{})
}

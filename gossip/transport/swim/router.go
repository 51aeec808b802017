package swim

import (
	"context"
	"net/netip"
	"sync"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/stream"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/swim/internal/meta"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/swim/internal/mlwire"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/swim/internal/roster"
)

// router carries packets where UDP does not. Packets are memberlist's messages, including probes and
// datagrams. A detour takes them over a link to the peer, or over the links of the peer's relays if
// the peer cannot be dialed. See "Detours" in gossip/docs/transports.md.
type router struct {
	ctx       context.Context // canceled when Close begins
	name      string
	roster    *roster.Roster
	links     *stream.Links
	socks     *sockets
	publisher *publisher
	paths     *pathTable
	warnings  *pathWarnings
	wg        *sync.WaitGroup // of the transport
	tests     chan struct{}   // has an element for each running test of a peer's address
}

// maxTests limits how many peers' addresses a node tests at once.
const maxTests = 16

// find returns a peer that accepts detours.
func (r *router) find(name string) (roster.Peer, bool) {
	p, ok := r.roster.Find(name)
	return p, ok && p.Details.Routes && !r.socks.legacy
}

// isLinked reports whether a link leads to the process that the roster lists.
func (r *router) isLinked(p roster.Peer) bool {
	connected, ok := r.links.Instance(p.Node.Name)
	return ok && connected == incarnationOf(p)
}

// incarnationOf returns the incarnation of a peer that accepts detours.
func incarnationOf(p roster.Peer) [16]byte { return [16]byte(meta.Incarnation(p.Node.Meta)) }

// route sends a packet over a detour unless UDP is known or can be assumed to work. It reports
// whether the caller must also send the packet over UDP.
func (r *router) route(msg []byte, to memberlist.Address) (udp bool) {
	p, ok := r.find(to.Name)
	if addr, _ := netip.ParseAddrPort(to.Addr); !ok || addr != p.Addr {
		return true
	}
	state, lacksUDP := r.paths.state(p), r.publisher.current().LacksUDP
	switch {
	case state == pathDirect:
		return true
	case state == pathUnknown && !p.Details.LacksUDP && !lacksUDP && !r.isLinked(p):
		return true // a link costs more than finding out from a probe
	}
	r.detour(p, msg)
	// If a request arrived first over UDP, the peer would also answer that way.
	return state != pathBlocked && !lacksUDP
}

// resend repeats a probe that has had no answer.
func (r *router) resend(name string, ping []byte) {
	if p, ok := r.find(name); ok {
		r.detour(p, ping)
	}
}

// detour sends a packet without UDP, and checks whether that is necessary.
func (r *router) detour(p roster.Peer, msg []byte) {
	r.paths.doubt(p, 0)
	linked := r.isLinked(p)
	r.check(p, linked)
	if linked || !r.relay(p, msg) {
		r.sendLink(p, msg)
	}
}

func (r *router) sendLink(p roster.Peer, msg []byte) {
	_ = r.links.SendPacket(p.Node.Name, incarnationOf(p), msg) // packets may be lost
}

func (r *router) sendUDP(p roster.Peer, msg []byte) {
	_ = r.socks.sendUDP(msg, p.Node.FullAddress()) // the missing echo reveals an error
}

// relay sends a packet to the live relays of a peer, and reports whether there are any.
func (r *router) relay(p roster.Peer, msg []byte) (sent bool) {
	for _, name := range p.Details.Relays {
		if via, ok := r.find(name); ok && via.State <= transport.Suspect {
			marked := mlwire.MarkPacket(msg, meta.Incarnation(p.Node.Meta))
			r.sendLink(via, control{kind: kindRelay, name: p.Node.Name, body: marked}.encode())
			sent = true
		}
	}
	return sent
}

// call asks a peer that cannot be dialed to open a link. Two such nodes would only call each other
// forever.
func (r *router) call(name string) {
	if p, ok := r.find(name); ok && p.State <= transport.Suspect && len(r.publisher.current().Relays) == 0 {
		r.relay(p, control{kind: kindCall, name: r.name}.encode())
	}
}

// check sends a check over UDP and over the link, if one is due.
func (r *router) check(p roster.Peer, linked bool) {
	stamp, due := r.paths.nextCheck(p, linked)
	if !due {
		return
	}
	msg := control{kind: kindCheck, stamp: stamp, name: r.name}.encode()
	r.sendUDP(p, msg)
	if linked {
		r.sendLink(p, msg)
	}
}

// hasDetour reports whether a peer may answer a probe even though its address refuses connections.
func (r *router) hasDetour(name string) bool {
	p, ok := r.find(name)
	return ok && (len(p.Details.Relays) > 0 || r.isLinked(p))
}

// isBusyWith reports whether a peer's probes travel over a link on which data is arriving. A large
// transfer can hold them up for longer than any timeout.
func (r *router) isBusyWith(name string) bool {
	p, ok := r.find(name)
	return ok && r.paths.state(p) == pathBlocked && r.isLinked(p) && r.links.IsReceiving(name)
}

// noteTCPProbe warns if UDP keeps failing with a peer that cannot be sent checks.
func (r *router) noteTCPProbe(name string) {
	if _, ok := r.find(name); !ok && r.socks.probes.history(name).tcpOnly >= blockedMisses {
		r.warnings.lacksUDP(name, 1)
	}
}

// deliver handles a packet that arrived over the link to the named peer.
func (r *router) deliver(from string, packet []byte) {
	p, known := r.find(from)
	addr := p.Addr
	if !known {
		addr = netip.AddrPortFrom(netip.IPv4Unspecified(), 0)
	}
	msg, err := mlwire.UnmarkPacket(packet, r.socks.incarnation)
	if err != nil {
		return // relayed for this node's predecessor
	}
	if c, ok := decodeControl(msg, true); ok {
		if c.name == from || c.kind == kindRelay || c.kind == kindCall { // a call comes through a relay
			r.handle(c, true)
		}
		return
	}
	if known { // the peer has had no answer over UDP, unless the packet crossed a recent echo
		r.paths.doubt(p, max(r.socks.probeTimeout, 2*r.socks.probes.history(from).rtt))
	}
	r.socks.admit(msg, addr)
}

// handle acts on a control packet.
func (r *router) handle(c control, overLink bool) {
	p, ok := r.find(c.name)
	if !ok {
		return
	}
	switch c.kind {
	case kindCheck:
		echo := control{kind: kindEcho, stamp: c.stamp, name: r.name}.encode()
		if overLink {
			r.sendLink(p, echo)
			return
		}
		r.sendUDP(p, echo)
		r.paths.hurryCheck(p)
	case kindEcho:
		if r.paths.recordEcho(p, c.stamp, overLink) == blockedMisses-1 {
			r.socks.sessions.Retire(p.Addr) // the peer may have lost the session
		}
	case kindRelay:
		if r.isLinked(p) {
			r.sendLink(p, c.body)
		}
	case kindCall:
		r.links.Connect(c.name)
	case kindTest:
		r.test(p)
	case kindReached:
		r.paths.recordReached(p)
	}
}

// test tells a peer if its advertised address accepts connections.
func (r *router) test(p roster.Peer) {
	select {
	case r.tests <- struct{}{}:
	default:
		return // the peer asks again
	}
	r.wg.Go(func() {
		defer func() { <-r.tests }()
		ctx, cancel := context.WithTimeout(r.ctx, r.socks.timeout)
		defer cancel()
		if r.socks.pingTCP(ctx, p.Node.FullAddress(), 0) == nil {
			r.sendLink(p, control{kind: kindReached, name: r.name}.encode())
		}
	})
}

// run reviews the paths periodically until the transport stops.
func (r *router) run() {
	ticker := time.NewTicker(r.paths.period)
	defer ticker.Stop()
	for {
		select {
		case <-ticker.C:
			r.review()
		case <-r.ctx.Done():
			return
		}
	}
}

// review sends the checks and tests that are due, and publishes how to reach this node.
func (r *router) review() {
	v := r.paths.review(func(name string) (roster.Peer, bool) {
		p, ok := r.find(name)
		return p, ok && r.isLinked(p)
	})
	for _, p := range v.check {
		r.check(p, true)
	}
	for _, p := range v.test {
		r.sendLink(p, control{kind: kindTest, name: r.name}.encode())
	}
	r.publisher.update(func(d *meta.Details) { d.LacksUDP, d.Relays = v.lacksUDP, v.relays })
	r.warnings.report(v)
}

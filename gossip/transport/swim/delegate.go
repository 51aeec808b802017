package swim

import (
	"bytes"
	"net/netip"
	"sync"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/swim/internal/meta"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/swim/internal/mlwire"
)

// delegate adapts memberlist's callbacks to the components of a Transport. Most of them run under
// memberlist's lock, so they must not block or call memberlist.
//
// memberlist's probes and timers can outlive Close. After detach, their callbacks do nothing and no
// longer keep the Transport in memory.
type delegate struct {
	mu    sync.Mutex
	to    *Transport     // nil after detach
	calls sync.WaitGroup // running callbacks
}

// do calls f with the transport, unless the delegate is detached.
func (d *delegate) do(f func(t *Transport)) {
	d.mu.Lock()
	t := d.to
	if t == nil {
		d.mu.Unlock()
		return
	}
	d.calls.Add(1)
	d.mu.Unlock()
	defer d.calls.Done()
	f(t)
}

// detach waits for running callbacks, and disables all later ones.
func (d *delegate) detach() {
	d.mu.Lock()
	d.to = nil
	d.mu.Unlock()
	d.calls.Wait()
}

// cut calls Config.Cut. After detach, it blocks all traffic.
func (d *delegate) cut(from, to string, ch transport.Channel) bool {
	lost := true
	d.do(func(t *Transport) { lost = t.cfg.Cut(from, to, ch) })
	return lost
}

// withRouter calls f with the router, unless the delegate is detached.
func (d *delegate) withRouter(f func(*router)) { d.do(func(t *Transport) { f(t.router) }) }

// suspect records that a node did not answer a probe.
func (d *delegate) suspect(name string) { d.do(func(t *Transport) { t.roster.Suspect(name) }) }

var (
	_ memberlist.Delegate         = (*delegate)(nil)
	_ memberlist.EventDelegate    = (*delegate)(nil)
	_ memberlist.AliveDelegate    = (*delegate)(nil)
	_ memberlist.ConflictDelegate = (*delegate)(nil)
	_ memberlist.MergeDelegate    = (*delegate)(nil)
	_ memberlist.PingDelegate     = (*delegate)(nil)
)

// NodeMeta implements memberlist.Delegate.
func (d *delegate) NodeMeta(int) (b []byte) {
	d.do(func(t *Transport) { b = meta.Complete(t.meta, t.socks.packetKeys.Current(), t.publisher.current()) })
	return b
}

// No application state travels in memberlist's own messages.
func (d *delegate) GetBroadcasts(int, int) [][]byte { return nil }
func (d *delegate) LocalState(bool) []byte          { return nil }
func (d *delegate) MergeRemoteState([]byte, bool)   {}
func (d *delegate) AckPayload() []byte              { return nil }

// NotifyMerge is called with a peer's member list when either side called Join.
func (d *delegate) NotifyMerge(nodes []*memberlist.Node) error {
	d.do(func(t *Transport) {
		for _, n := range nodes {
			if n.Name != t.cfg.Name {
				continue
			}
			own := t.isSelf(n)
			if !own {
				t.conflicts.observeOther(n)
			}
			t.joiner.observeSelf(n.State, own)
		}
	})
	return nil
}

// NotifyMsg is called with the payload of each user message.
func (d *delegate) NotifyMsg(b []byte) { d.do(func(t *Transport) { t.handlePayload(b) }) }

// NotifyJoin implements memberlist.EventDelegate.
func (d *delegate) NotifyJoin(n *memberlist.Node) { d.do(func(t *Transport) { t.roster.Join(n) }) }

// NotifyUpdate is called when a node restarted before its failure was detected.
func (d *delegate) NotifyUpdate(n *memberlist.Node) { d.NotifyJoin(n) }

// NotifyLeave is called both for nodes that failed and for nodes that left.
func (d *delegate) NotifyLeave(n *memberlist.Node) {
	d.do(func(t *Transport) {
		s := transport.Failed
		if m := t.list.Load(); m != nil && mlwire.HasLeft(m, n.Name) {
			s = transport.Left
		}
		t.roster.Set(n.Name, s)
		t.socks.dedup.Invalidate() // its address may be taken over now
		t.links.Drop(n.Name)
		t.router.paths.forget(n.Name)
		t.socks.probes.forget(n.Name)
		if ip, ok := netip.AddrFromSlice(n.Addr); ok {
			t.socks.sessions.DropLegacy(netip.AddrPortFrom(ip.Unmap(), n.Port))
		}
		t.joiner.peerGone()
	})
}

// NotifyAlive is called for every alive message, even an outdated one. memberlist logs the error,
// and the log adapter counts it.
func (d *delegate) NotifyAlive(n *memberlist.Node) (err error) {
	d.do(func(t *Transport) {
		if err = t.roster.Admit(n); err == nil {
			t.roster.Trust(n.Name)
		} else {
			t.socks.dedup.Invalidate() // there may be room next time
		}
	})
	return err
}

// NotifyPingComplete is called when a node has answered a probe.
func (d *delegate) NotifyPingComplete(n *memberlist.Node, _ time.Duration, _ []byte) {
	d.do(func(t *Transport) { t.roster.Trust(n.Name) })
}

// NotifyConflict is called when a name is claimed at two addresses. memberlist also logs the
// conflict, and the log adapter counts it.
func (d *delegate) NotifyConflict(_, other *memberlist.Node) {
	d.do(func(t *Transport) {
		t.socks.dedup.Invalidate() // one of the two will yield
		if other.Name == t.cfg.Name && !t.isSelf(other) {
			t.conflicts.report(other, false)
		}
	})
}

// isSelf reports whether n describes this process.
func (t *Transport) isSelf(n *memberlist.Node) bool { return bytes.HasPrefix(n.Meta, t.meta) }

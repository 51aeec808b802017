package swim

import (
	"bytes"
	"net/netip"
	"reflect"
	"sync"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport"
)

// delegate adapts memberlist's callbacks to the components of a Transport. Most of them run under
// memberlist's lock, so they must not block or call memberlist.
//
// memberlist's probes and timers can outlive Close. After detach, their callbacks do nothing and no
// longer keep the Transport in memory.
type reach struct {
	mu    sync.Mutex
	to    *Transport     // nil after detach
	calls sync.WaitGroup // running callbacks
}

// do calls f with the transport, unless the delegate is detached.
func (r *reach) do(f func(t *Transport)) {
	r.mu.Lock()
	t := r.to
	if t == nil {
		r.mu.Unlock()
		return
	}
	r.calls.Add(1)
	r.mu.Unlock()
	defer r.calls.Done()
	f(t)
}

// detach waits for running callbacks, and disables all later ones.
func (r *reach) end() {
	r.mu.Lock()
	r.to = nil
	r.mu.Unlock()
	r.calls.Wait()
}

// cut calls Config.Cut. After detach, it blocks all traffic.
func (r *reach) cut(from, to string, ch transport.Channel) bool {
	lost := true
	r.do(func(t *Transport) { lost = t.cfg.Cut(from, to, ch) })
	return lost
}

// suspect records that a node did not answer a probe.
func (r *reach) suspect(name string) { r.do(func(t *Transport) { t.roster.suspect(name) }) }

// processNamed returns the process that a name of memberlist's stands for, nil if none is known.
func (r *reach) processNamed(name string) (incarnation []byte) {
	r.do(func(t *Transport) { incarnation = t.processNamed(name) })
	return incarnation
}

// packetKeyNamed returns the packet key of who has a name of memberlist's, nil if there is none.
func (r *reach) packetKeyNamed(name string) (key []byte) {
	r.do(func(t *Transport) { key = t.packetKeyNamed(name) })
	return key
}

// probeLimit returns how long a probe over a connection may take.
func (r *reach) probeLimit() (d time.Duration) {
	r.do(func(t *Transport) { d = t.minProbeTimeout() })
	return d
}

// delegate is what memberlist calls. Events, NotifyAlive and NotifyConflict come
// under memberlist's lock: nothing here waits or calls memberlist back.
type delegate struct{ *reach }

var (
	_ memberlist.Delegate         = delegate{}
	_ memberlist.EventDelegate    = delegate{}
	_ memberlist.AliveDelegate    = delegate{}
	_ memberlist.ConflictDelegate = delegate{}
	_ memberlist.MergeDelegate    = delegate{}
	_ memberlist.PingDelegate     = delegate{}
)

// NodeMeta implements memberlist.Delegate.
func (d delegate) NodeMeta(int) (meta []byte) {
	d.do(func(t *Transport) { meta = append(bytes.Clone(t.meta), t.socks.packetKeys.told()...) })
	return meta
}

// No application state travels in memberlist's own messages.
func (d delegate) GetBroadcasts(int, int) [][]byte { return nil }
func (d delegate) LocalState(bool) []byte          { return nil }
func (d delegate) MergeRemoteState([]byte, bool)   {}
func (d delegate) AckPayload() []byte              { return nil }
func (d delegate) NotifyMerge(n []*memberlist.Node) error {
	d.do(func(t *Transport) { t.checkListed(n) })
	return nil
}

// NotifyMsg is called with the payload of each user message.
func (d delegate) NotifyMsg(b []byte) { d.do(func(t *Transport) { t.handlePayload(b) }) }

// handlePayload dispatches a user message by its tag.
func (t *Transport) handlePayload(b []byte) {
	tag := byte(0) // not a valid tag
	body := b
	if len(b) > 0 {
		body, tag = b[:len(b)-1], b[len(b)-1]
	}
	ok := true
	switch tag {
	case queryTag, standingTag:
		ok = t.handleQuery(body, tag)
	case replyTag:
		ok = t.handleReply(body)
	case datagramTag:
		t.handleDatagram(body)
	default:
		ok = false
	}
	if !ok {
		t.count.refuse(rejectMalformed, "swim: dropped a message of unknown type", "bytes", len(b))
	}
}

// handleDatagram queues a datagram. If there is no room, it drops it, as the network might have.
func (t *Transport) handleDatagram(msg []byte) {
	if !t.inbox.put(transport.Packet{Channel: transport.Datagram, Bytes: bytes.Clone(msg)}) {
		t.count.refuse(dropReceiveFull, "swim: the receive queue is full: dropping datagrams")
		return
	}
	t.count.inc(datagramsIn)
	t.count.add(datagramBytesIn, len(msg))
}

// NotifyJoin implements memberlist.EventDelegate.
func (d delegate) NotifyJoin(n *memberlist.Node) { d.do(func(t *Transport) { t.roster.join(n) }) }

// NotifyUpdate is called when a node restarted before its failure was detected.
func (d delegate) NotifyUpdate(n *memberlist.Node) { d.NotifyJoin(n) }

// NotifyLeave is called both for nodes that failed and for nodes that left.
func (d delegate) NotifyLeave(n *memberlist.Node) {
	d.do(func(t *Transport) {
		s := transport.Failed
		if m := t.list.Load(); m != nil && hasLeft(m, n.Name) {
			s = transport.Left
		}
		t.roster.set(n.Name, s)
		t.socks.dedup.stale.Store(true) // its address may be taken over now
		t.links.Drop(n.Name)
		if ip, ok := netip.AddrFromSlice(n.Addr); ok {
			t.socks.sessions.dropLegacy(netip.AddrPortFrom(ip.Unmap(), n.Port))
		}
		if t.roster.isAlone() {
			select {
			case t.alone <- struct{}{}:
			default: // rejoin has not seen the last one yet
			}
		}
	})
}

// NotifyAlive is called for every alive message, even an outdated one. memberlist logs the error,
// and the log adapter counts it.
func (d delegate) NotifyAlive(n *memberlist.Node) (err error) {
	d.do(func(t *Transport) {
		if err = t.roster.admit(n); err == nil {
			t.roster.trust(n.Name)
		} else {
			t.socks.dedup.stale.Store(true) // there may be room next time
		}
	})
	return err
}

// NotifyPingComplete is called when a node has answered a probe.
func (d delegate) NotifyPingComplete(n *memberlist.Node, _ time.Duration, _ []byte) {
	d.do(func(t *Transport) { t.roster.trust(n.Name) })
}

// NotifyConflict is called when a name is claimed at two addresses. memberlist also logs the
// conflict, and the log adapter counts it.
func (d delegate) NotifyConflict(_, other *memberlist.Node) {
	d.do(func(t *Transport) {
		t.socks.dedup.stale.Store(true) // one of the two will yield
		if other.Name != t.cfg.Name || bytes.HasPrefix(other.Meta, t.meta) {
			return
		}
		c := claim{addr: other.Address(), incarnation: bytes.Clone(other.Meta)}
		select {
		case t.claims <- c:
		default: // one is waiting to be looked at; this one will come again
		}
	})
}

// HasLeft reports whether memberlist has the named node as left rather than failed. memberlist
// tells delegates only that a node is gone, so HasLeft reads its unexported state. It must be
// called from NotifyLeave, where memberlist's lock is held.
//
// If the fields differ in another version, every node counts as failed. That is safe, because it
// only makes other nodes wait for its return.
func hasLeft(m *memberlist.Memberlist, name string) bool {
	nodes := reflect.ValueOf(m).Elem().FieldByName("nodeMap")
	if nodes.Kind() != reflect.Map || nodes.Type().Key().Kind() != reflect.String {
		return false
	}
	node := nodes.MapIndex(reflect.ValueOf(name))
	if node.Kind() != reflect.Pointer || node.Elem().Kind() != reflect.Struct {
		return false
	}
	state := node.Elem().FieldByName("State")
	return state.IsValid() && state.CanInt() && state.Int() == int64(memberlist.StateLeft)
}

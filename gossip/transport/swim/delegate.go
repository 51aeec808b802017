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

// reach is how memberlist reaches a transport. A probe under way, and timers of memberlist's,
// end some time after Close: by then they reach nothing, and keep nothing in memory.
type reach struct {
	mu    sync.Mutex
	to    *Transport     // nil: Close has ended it
	calls sync.WaitGroup // under way
}

// do calls f with the transport, unless that is closed.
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

// end waits for the calls under way. There are none from then on.
func (r *reach) end() {
	r.mu.Lock()
	r.to = nil
	r.mu.Unlock()
	r.calls.Wait()
}

// cut is Config.Cut. What a closed transport sends is lost.
func (r *reach) cut(from, to string, ch transport.Channel) bool {
	lost := true
	r.do(func(t *Transport) { lost = t.cfg.Cut(from, to, ch) })
	return lost
}

// suspect notes that a probe found a node silent.
func (r *reach) suspect(name string) { r.do(func(t *Transport) { t.roster.suspect(name) }) }

// processNamed returns the process that a name of memberlist's stands for, nil if none is known.
func (r *reach) processNamed(name string) (process []byte) {
	r.do(func(t *Transport) { process = t.processNamed(name) })
	return process
}

// packetKeyNamed returns the packet key of who has a name of memberlist's, nil if there is none.
func (r *reach) packetKeyNamed(name string) (key []byte) {
	r.do(func(t *Transport) { key = t.packetKeyNamed(name) })
	return key
}

// probeLimit returns how long a probe over a connection may take.
func (r *reach) probeLimit() (d time.Duration) {
	r.do(func(t *Transport) { d = t.probeLimit() })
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

// NodeMeta tells which process this is, and nothing of the application.
func (d delegate) NodeMeta(int) (meta []byte) {
	d.do(func(t *Transport) { meta = append(bytes.Clone(t.meta), t.socks.packetKeys.told()...) })
	return meta
}

// The application's state travels in no message of memberlist's own.
func (d delegate) GetBroadcasts(int, int) [][]byte { return nil }
func (d delegate) LocalState(bool) []byte          { return nil }
func (d delegate) MergeRemoteState([]byte, bool)   {}
func (d delegate) AckPayload() []byte              { return nil }
func (d delegate) NotifyMerge(n []*memberlist.Node) error {
	d.do(func(t *Transport) { t.checkListed(n) })
	return nil
}

// NotifyMsg takes what came in a packet.
func (d delegate) NotifyMsg(b []byte) { d.do(func(t *Transport) { t.takePacket(b) }) }

// takePacket takes a message of any kind that came in a packet.
func (t *Transport) takePacket(b []byte) {
	tag := byte(0) // nobody's
	body := b
	if len(b) > 0 {
		body, tag = b[:len(b)-1], b[len(b)-1]
	}
	ok := true
	switch tag {
	case questionTag, standingTag:
		ok = t.asked(body, tag)
	case answerTag:
		ok = t.answered(body)
	case datagramTag:
		t.takeDatagram(body)
	default:
		ok = false
	}
	if !ok {
		t.count.refuse(rejectMalformed, "swim: dropped a message of unknown type", "bytes", len(b))
	}
}

// takeDatagram queues a datagram, or drops it when there is no room: it might have been
// lost, too.
func (t *Transport) takeDatagram(msg []byte) {
	if !t.inbox.put(transport.Packet{Channel: transport.Datagram, Bytes: bytes.Clone(msg)}) {
		t.count.refuse(dropReceiveFull, "swim: the receive queue is full: dropping datagrams")
		return
	}
	t.count.inc(datagramsIn)
	t.count.add(datagramBytesIn, len(msg))
}

// NotifyJoin implements memberlist.EventDelegate.
func (d delegate) NotifyJoin(n *memberlist.Node) { d.do(func(t *Transport) { t.roster.join(n) }) }

// NotifyUpdate comes when a node restarted before anybody missed it.
func (d delegate) NotifyUpdate(n *memberlist.Node) { d.NotifyJoin(n) }

// NotifyLeave comes for nodes that failed and for nodes that left.
func (d delegate) NotifyLeave(n *memberlist.Node) {
	d.do(func(t *Transport) {
		s := transport.Failed
		if m := t.list.Load(); m != nil && hasLeft(m, n.Name) {
			s = transport.Left
		}
		t.roster.set(n.Name, s)
		t.socks.repeated.stale.Store(true) // its address may be taken over now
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

// NotifyAlive comes with every word of a node being alive, even an old one. memberlist logs
// the error: that is counted.
func (d delegate) NotifyAlive(n *memberlist.Node) (err error) {
	d.do(func(t *Transport) {
		if err = t.roster.admit(n); err == nil {
			t.roster.trust(n.Name)
		} else {
			t.socks.repeated.stale.Store(true) // there may be room the next time
		}
	})
	return err
}

// NotifyPingComplete comes when a node has answered a probe.
func (d delegate) NotifyPingComplete(n *memberlist.Node, _ time.Duration, _ []byte) {
	d.do(func(t *Transport) { t.roster.trust(n.Name) })
}

// NotifyConflict comes when a name is claimed at two addresses. memberlist logs it, too:
// that is counted.
func (d delegate) NotifyConflict(_, other *memberlist.Node) {
	d.do(func(t *Transport) {
		t.socks.repeated.stale.Store(true) // one of the two will give way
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

// hasLeft reads the state that memberlist has for a node. It tells delegates only
// that a node is gone, not which way, and has no other way to ask. The caller is
// inside NotifyLeave, so memberlist's lock is held and reading is safe. Should the
// fields be different in another version, every node counts as failed: safe, as
// that only makes others wait for its return. TestLeftIsSeen notices.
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

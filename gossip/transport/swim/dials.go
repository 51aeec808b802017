package swim

import (
	"bytes"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"sync"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/swim/internal/meta"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/swim/internal/mlwire"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/swim/internal/roster"
)

const (
	// minContradictions is the number of dials that must fail after a member list has arrived from the
	// same process. One is not enough, because it may have begun before the network healed.
	minContradictions = 3
	// minDialFault is the minimum time that dials to a live peer must fail before that is a fault.
	minDialFault = 5 * time.Second
	// minDetection is the minimum time to allow for the detection of a crash.
	minDetection = 30 * time.Second
	// dialMemory is how long a failed dial, or a sign of life, remains relevant.
	dialMemory = time.Minute
)

// failedDials finds the peers that are running, but to which no link can be opened. It is safe for
// concurrent use.
//
// A failed dial alone proves nothing, because a crashed process is listed as alive for a while. A
// process counts as running only if it keeps sending member lists between the failed dials, or if it
// stays listed for longer than a crashed one could.
type failedDials struct {
	roster       *roster.Roster
	isLinked     func(name string) bool
	maxSuspicion func(nodes int) time.Duration

	mu    sync.Mutex
	peers map[string]*dialHistory
}

// A dialHistory describes the dials to one process since its last link.
type dialHistory struct {
	incarnation []byte
	err         error // of the latest dial
	failedAt    time.Time

	heard          bool          // a member list has arrived since the latest dial
	contradictions int           // dials that failed after a member list had arrived
	listedFor      time.Duration // how long the process has been listed as live, in total
	seenAt         time.Time     // when it was last listed as live, or heard from
}

// record records the result of a dial, including its handshake.
func (f *failedDials) record(name string, err error) {
	p, ok := f.roster.Find(name)
	f.mu.Lock()
	defer f.mu.Unlock()
	if err == nil || !ok {
		delete(f.peers, name)
		return
	}
	h := f.peers[name]
	if incarnation := meta.Incarnation(p.Node.Meta); h == nil || !bytes.Equal(h.incarnation, incarnation) {
		h = &dialHistory{incarnation: incarnation}
		f.peers[name] = h
	}
	if h.heard {
		h.contradictions++
	}
	h.err = err
	h.failedAt = time.Now()
	h.heard = false
}

// hear inspects a message from a membership connection. A member list shows that its sender is running.
func (f *failedDials) hear(msg []byte) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, h := range f.peers {
		if mlwire.IsFrom(msg, h.incarnation) {
			h.heard, h.seenAt = true, time.Now()
		}
	}
}

// hear calls failedDials.hear, unless the delegate is detached.
func (d *delegate) hear(msg []byte) { d.do(func(t *Transport) { t.diagnosis.dials.hear(msg) }) }

// review returns the current faults. It is called once per interval. Counting calls, instead of reading
// the clock, leaves out the time during which this process was suspended.
func (f *failedDials) review(interval time.Duration) (faults []fault) {
	live, _ := f.roster.Counts()
	now, detection := time.Now(), max(2*f.maxSuspicion(live+1), minDetection)
	f.mu.Lock()
	defer f.mu.Unlock()
	for name, h := range f.peers {
		p, ok := f.roster.Find(name)
		if !ok || !bytes.Equal(h.incarnation, meta.Incarnation(p.Node.Meta)) || now.Sub(h.failedAt) > dialMemory || f.isLinked(name) {
			delete(f.peers, name)
			continue
		}
		if p.State <= transport.Suspect {
			h.listedFor += interval
			h.seenAt = now
		}
		// A peer that cannot be dialed may repeatedly be declared failed, which must not end the fault.
		heardRepeatedly := h.listedFor > minDialFault && h.contradictions >= minContradictions
		isRunning := h.listedFor > detection || heardRepeatedly
		hasRelays := len(p.Details.Relays) > 0 // the peer knows that it cannot be dialed, and uses relays
		if isRunning && now.Sub(h.seenAt) <= dialMemory && !hasRelays {
			faults = append(faults, linkFault(name, p.Addr, h.err))
		}
	}
	return faults
}

func linkFault(name string, at netip.AddrPort, err error) fault {
	if op, ok := errors.AsType[*net.OpError](err); ok && op.Op == "dial" {
		err = op.Err // omits the address
	}
	text := fmt.Sprintf("%s is running, but this node cannot connect to its advertised address %s: %v", name, at, err)
	if at.Addr().IsLoopback() {
		text += "; if " + name + " is on another machine, " + loopbackHint
	}
	return fault{addr: at.String(), text: text}
}

package swim

import (
	"cmp"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/swim/internal/meta"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/swim/internal/roster"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/swim/internal/stats"
)

// pathState is what a node knows about UDP between itself and a peer.
//
//	any     -> doubted  a probe was not answered, a packet came over the link, or a link is at hand
//	doubted -> blocked  checks were echoed over the link, but not over UDP
//	doubted -> direct   a check was echoed over UDP
//	blocked -> direct   likewise
//	blocked -> doubted  UDP was so late on some path that the echoes may still come
//	direct  -> unknown  another path became blocked, so this one may have too
//	any     -> unknown  the peer failed, left, or restarted, or its detour is no longer used
//
// Distance alone never makes a path blocked, because it delays both echoes equally.
type pathState uint8

const (
	pathUnknown pathState = iota
	pathDoubted           // packets take a detour, and UDP too unless this node lacks it
	pathBlocked           // packets take only a detour
	pathDirect            // packets take only UDP
)

const (
	blockedMisses = 3 // missing echoes that make a path blocked
	warningMisses = 6 // and that make it worth a warning
	trustedPaths  = 2 // direct paths that show that UDP works on this node
	maxCheckShift = 6 // the time between checks doubles this often

	// lagFactor is how much longer than its lag a node waits for UDP. All of its UDP packets wait in one
	// queue, whereas each link has its own reader, so on a slow node the links are far ahead.
	lagFactor = 16

	// periodsPerLagSample is the time between two measurements of the lag, in review periods.
	periodsPerLagSample = 4
)

// path is the state for one peer.
type path struct {
	incarnation [16]byte
	state       pathState
	since       time.Time // when the path became doubted or direct
	used        time.Time // when a packet last took the detour

	checks    int       // sent over the link
	misses    int       // echoes that arrived over the link
	missed    time.Time // when the first of those did
	nextCheck time.Time
	rtt       time.Duration // of the latest echo over the link

	heardStamp time.Duration // of the peer's latest check that arrived over the link
	heard      time.Time     // when it did

	anchor   bool      // see pathTable
	anchored time.Time // when the peer was first asked for a test
	tested   time.Time // when the peer was last asked to test this node's address
	reported time.Time // when it last reported success
}

// slowRoundTrips is the number of round trips over the link that a node allows for an echo over UDP,
// and for a test. A link that is slow is a sign that the peer is.
const slowRoundTrips = 4

// pathTable tracks to which peers UDP works, and concludes how others can reach this node.
//
// A node that lacks UDP picks anchors among the linked peers whose paths are blocked. It regularly
// asks them to test its advertised address, which also keeps their links open. If an anchor cannot
// connect, the node publishes its anchors as its relays.
type pathTable struct {
	start   time.Time
	period  time.Duration // between reviews, and between the first checks of a path
	timeout time.Duration // Config.TCPTimeout
	lag     lagMeter      // of the timers, and of UDP behind the links

	detoured chan struct{} // capacity 1; signals that a detour has begun

	mu        sync.Mutex
	direct    map[string]*path
	detours   map[string]*path // doubted and blocked
	voided    time.Time        // when the direct paths were last forgotten
	tried     time.Time        // when the latest trial began
	lacksUDP  bool             // the latest verdict's lacksUDP
	isRelayed bool             // the latest verdict has relays
}

func newPathTable(cfg *Config) *pathTable {
	return &pathTable{
		start: time.Now(), period: max(min(cfg.ProbeTimeout/2, cfg.TCPTimeout/8), time.Millisecond), timeout: cfg.TCPTimeout,
		direct: map[string]*path{}, detours: map[string]*path{}, detoured: make(chan struct{}, 1),
		lag: lagMeter{limit: cfg.TCPTimeout / 4, halfLife: cfg.TCPTimeout / 4},
	}
}

// isSlow reports whether this node has recently been too slow to take on optional work.
func (t *pathTable) isSlow() bool { return t.lag.current() > t.period }

// allowance returns how much longer than usual UDP may take, because this node is slow.
func (t *pathTable) allowance() time.Duration { return lagFactor * t.lag.current() }

// patience returns the least time to wait for a peer's echo over UDP, or for its test.
func (t *pathTable) patience(p *path) time.Duration { return slowRoundTrips*p.rtt + t.allowance() }

// beginTrial reports whether this node may open a link only to check a path. Trials are far enough
// apart that each link is closed before the next one, unless its path is blocked.
func (t *pathTable) beginTrial() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if time.Since(t.tried) < t.timeout || t.isSlow() {
		return false
	}
	t.tried = time.Now()
	return true
}

// lookup returns the path to a peer, or nil if it is unknown. The caller holds t.mu.
func (t *pathTable) lookup(peer roster.Peer) *path {
	if p := cmp.Or(t.direct[peer.Node.Name], t.detours[peer.Node.Name]); p != nil && p.incarnation == incarnationOf(peer) {
		return p
	}
	return nil
}

func (t *pathTable) state(peer roster.Peer) pathState {
	t.mu.Lock()
	defer t.mu.Unlock()
	if p := t.lookup(peer); p != nil {
		return p.state
	}
	return pathUnknown
}

// trustsUDP reports whether UDP works with enough peers that the other paths need no check until
// something goes wrong.
func (t *pathTable) trustsUDP() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return len(t.direct) >= trustedPaths
}

// forget makes the path to a peer unknown.
func (t *pathTable) forget(name string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	delete(t.direct, name)
	delete(t.detours, name)
}

// doubt starts or continues a detour, unless the path became direct less than grace ago.
func (t *pathTable) doubt(peer roster.Peer, grace time.Duration) {
	t.mu.Lock()
	defer t.mu.Unlock()
	switch p := t.lookup(peer); {
	case p != nil && p.state != pathDirect:
		p.used = time.Now()
	case p == nil || time.Since(p.since) >= grace:
		t.beginDetour(peer)
	}
}

// beginDetour makes a path doubted. The caller holds t.mu.
func (t *pathTable) beginDetour(peer roster.Peer) {
	now := time.Now()
	delete(t.direct, peer.Node.Name)
	t.detours[peer.Node.Name] = &path{incarnation: incarnationOf(peer), state: pathDoubted, since: now, used: now}
	select {
	case t.detoured <- struct{}{}:
	default: // a signal is already pending
	}
}

// needsReview reports whether there are detours, or lacksUDP is still set and may have to be
// cleared.
func (t *pathTable) needsReview() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return len(t.detours) > 0 || t.lacksUDP
}

// nextCheck reports whether a check is due, and returns its stamp.
func (t *pathTable) nextCheck(peer roster.Peer, linked bool) (stamp time.Duration, due bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	p, now := t.lookup(peer), time.Now()
	if p == nil || p.state == pathDirect || now.Before(p.nextCheck) {
		return 0, false
	}
	// The first checks go out with consecutive reviews, and later ones back off.
	shift := min(max(p.checks+2-blockedMisses, 0), maxCheckShift)
	p.nextCheck = now.Add(t.period<<shift - t.period/2)
	if linked {
		p.checks++
	}
	return now.Sub(t.start), true
}

// recordCheck records a check from a peer. One that arrives over UDP brings this node's next check
// forward, and shows how far UDP is behind the link.
func (t *pathTable) recordCheck(peer roster.Peer, stamp time.Duration, overLink bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	p, now := t.lookup(peer), time.Now()
	switch {
	case p == nil:
		return
	case overLink:
		p.heardStamp, p.heard = stamp, now
		return
	case !p.heard.IsZero() && stamp <= p.heardStamp:
		t.recordLate(now.Sub(p.heard) + p.heardStamp - stamp)
	}
	if soon := now.Add(t.period); soon.Before(p.nextCheck) {
		p.nextCheck = soon
	}
}

// recordEcho records an echo, and returns how many are missing over UDP. It ignores the echoes of
// earlier detours, which may be replays.
func (t *pathTable) recordEcho(peer roster.Peer, stamp time.Duration, overLink bool) (misses int) {
	t.mu.Lock()
	defer t.mu.Unlock()
	p := t.lookup(peer)
	switch {
	case p == nil || p.state == pathDirect || stamp < p.since.Sub(t.start):
		return 0
	case overLink:
		p.rtt = min(time.Since(t.start)-stamp, t.timeout)
		p.misses++
		if p.misses == 1 {
			p.missed = time.Now()
		}
		return p.misses
	case p.misses > 0: // if UDP has just returned, the check is more recent than the first miss
		t.recordLate(min(time.Since(p.missed), time.Since(t.start)-stamp))
	}
	delete(t.detours, peer.Node.Name)
	t.direct[peer.Node.Name] = &path{incarnation: p.incarnation, state: pathDirect, since: time.Now()}
	return 0
}

// recordLate records that a packet over UDP was behind its copy over the link. The paths whose echoes
// may be just as late no longer count as blocked. The caller holds t.mu.
func (t *pathTable) recordLate(by time.Duration) {
	t.lag.observe(by)
	for _, p := range t.detours {
		if p.state == pathBlocked && time.Since(p.missed) < lagFactor*min(by, t.lag.limit) {
			p.state = pathDoubted
			p.anchor = false
			p.tested = time.Time{}
		}
	}
}

// recordReached records that a peer has connected to this node's advertised address.
func (t *pathTable) recordReached(peer roster.Peer) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if p := t.lookup(peer); p != nil {
		p.reported = time.Now()
	}
}

// A verdict is the result of a review.
type verdict struct {
	check []roster.Peer // linked peers for which a check may be due
	test  []roster.Peer // anchors to ask for a test

	lacksUDP bool
	relays   []string // sorted
	blamed   []string // peers that have long been blocked, although they can be dialed
}

// A candidate is a linked peer whose path is blocked.
type candidate struct {
	*path
	peer roster.Peer
}

// review updates the states of the paths. The linked function returns a peer and whether there is a
// link to it.
func (t *pathTable) review(linked func(name string) (roster.Peer, bool)) (v verdict) {
	t.mu.Lock()
	defer t.mu.Unlock()
	now, broke := time.Now(), false
	var blocked []candidate
	for name, p := range t.detours {
		peer, ok := linked(name)
		if !ok || t.lookup(peer) != p {
			p.anchor = false
			if now.Sub(p.used) > t.timeout {
				delete(t.detours, name)
			}
			continue
		}
		v.check = append(v.check, peer)
		if p.state == pathDoubted && p.misses >= blockedMisses && now.Sub(p.missed) >= t.patience(p) {
			p.state, broke = pathBlocked, true
		}
		if p.state == pathBlocked {
			blocked = append(blocked, candidate{p, peer})
		}
	}
	t.lacksUDP = t.isToBlame(now, blocked)
	v.lacksUDP = t.lacksUDP
	t.chooseAnchors(now, blocked, &v)
	for _, c := range blocked {
		if c.misses >= warningMisses && now.Sub(c.since) >= t.timeout/2 && len(c.peer.Details.Relays)+len(v.relays) == 0 {
			v.blamed = append(v.blamed, c.peer.Node.Name)
		}
	}
	if broke && now.Sub(t.voided) >= t.timeout {
		t.voided = now
		for name := range t.direct {
			delete(t.direct, name)
			if peer, ok := linked(name); ok {
				t.beginDetour(peer)
				v.check = append(v.check, peer)
			}
		}
	}
	return v
}

// isToBlame reports whether this node must tell the others not to rely on UDP. That is so if most of
// its paths are blocked, or if a blocked peer has had the time to say so about itself and has not.
func (t *pathTable) isToBlame(now time.Time, blocked []candidate) bool {
	return len(blocked) > len(t.direct) || slices.ContainsFunc(blocked, func(c candidate) bool {
		if t.lacksUDP { // otherwise two nodes could keep deferring to each other
			return len(c.peer.Details.Relays) == 0
		}
		return !c.peer.Details.LacksUDP && now.Sub(c.since) >= t.timeout/2+t.allowance()
	})
}

// chooseAnchors updates the anchors, and adds their tests and the relays to v. It prefers peers that
// can be dialed, and then the current anchors.
func (t *pathTable) chooseAnchors(now time.Time, blocked []candidate, v *verdict) {
	rank := func(c candidate) (n int) {
		if len(c.peer.Details.Relays) > 0 {
			n += 2
		}
		if !c.anchor {
			n++
		}
		return n
	}
	slices.SortFunc(blocked, func(a, b candidate) int { return rank(a) - rank(b) })
	var names []string
	unreached := false
	for i, c := range blocked {
		c.anchor = t.lacksUDP && i < meta.MaxRelays
		if !c.anchor {
			c.tested = time.Time{}
			continue
		}
		names = append(names, c.peer.Node.Name)
		if c.tested.IsZero() {
			c.anchored = now
		}
		if now.Sub(c.anchored) <= t.patience(c.path) && c.reported.Before(c.anchored) {
			unreached = unreached || t.isRelayed // until the first test has had its time
		} else {
			unreached = unreached || now.Sub(c.reported) > t.timeout
		}
		if now.Sub(c.tested) >= t.timeout/4 {
			c.tested = now
			v.test = append(v.test, c.peer)
		}
	}
	t.isRelayed = unreached
	if unreached {
		slices.Sort(names)
		v.relays = names
	}
}

// pathWarnings logs lasting problems with paths. It is safe for concurrent use.
type pathWarnings struct {
	log   *slog.Logger
	addr  string        // the advertised address
	delay time.Duration // how long a node has relays before it says so

	mu          sync.Mutex
	reminder    stats.Reminder
	relayedFrom time.Time // when the node began to publish relays, or zero
	explained   bool      // that has been logged
}

func (w *pathWarnings) report(v verdict) {
	if len(v.blamed) > 0 {
		w.lacksUDP(slices.Min(v.blamed), len(v.blamed))
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	switch {
	case len(v.relays) == 0:
		w.relayedFrom, w.explained = time.Time{}, false
	case w.relayedFrom.IsZero():
		w.relayedFrom = time.Now()
	case !w.explained && time.Since(w.relayedFrom) >= w.delay:
		w.explained = true
		w.log.Info("swim: peers cannot connect to this node's advertised address: using the links that it opens", "addr", w.addr, "relays", v.relays)
	}
}

// lacksUDP warns, with backoff, that UDP does not work with some peers, of which name is one.
func (w *pathWarnings) lacksUDP(name string, peers int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.reminder.IsDue(time.Now()) {
		w.log.Warn("swim: a peer answers over TCP but not over UDP: using TCP instead; a firewall may be dropping UDP", "peer", name, "count", peers)
	}
}

package swim

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/stream"
)

const (
	lookupTimeout      = time.Minute // resolvers have shorter timeouts of their own
	minBackoff         = 10 * time.Second
	maxReminderBackoff = 10 * time.Minute
)

// seeds is what is known of Config.Join.
type seeds struct {
	mu       sync.Mutex
	lookups  map[string]*lookup      // by seed: under way, or not used yet
	failures []transport.SeedFailure // of the last attempt
	reminder reminder
	tried    bool                    // an attempt has ended
	missed   []transport.SeedFailure // like failures, but kept after the node has found others
}

// A lookup is the DNS resolution of one seed.
type lookup struct {
	done  chan struct{} // closed when addrs and err are set
	addrs []netip.AddrPort
	err   error
}

// FailedSeeds returns the reason that each seed failed in the latest attempt to join. The result is
// empty while the node has live peers. It implements [transport.Seeker].
func (t *Transport) FailedSeeds() []transport.SeedFailure {
	if !t.roster.isAlone() {
		return nil
	}
	t.seeds.mu.Lock()
	defer t.seeds.mu.Unlock()
	return slices.Clone(t.seeds.failures)
}

// MissesSeeds reports whether some seed has not answered and is not a live member. That is also so
// while the first attempt to join is in progress.
func (t *Transport) MissesSeeds() bool {
	t.seeds.mu.Lock()
	tried, missed := t.seeds.tried, t.seeds.missed
	t.seeds.mu.Unlock()
	return len(t.cfg.Join) > 0 && !tried || slices.ContainsFunc(missed, func(f transport.SeedFailure) bool {
		addr, err := netip.ParseAddrPort(f.Addr)
		return err != nil || !t.roster.isPresent(addr)
	})
}

// resolve returns the addresses of a seed, except this node's own. The context bounds only the
// wait: a result that arrives too late goes to the next caller. Otherwise every call does a new
// lookup.
func (t *Transport) resolve(ctx context.Context, seed string) ([]netip.AddrPort, error) {
	t.seeds.mu.Lock()
	l := t.seeds.lookups[seed]
	if l == nil {
		l = &lookup{done: make(chan struct{})}
		t.seeds.lookups[seed] = l
		t.wg.Go(func() { t.runLookup(l, seed) })
	}
	t.seeds.mu.Unlock()
	select {
	case <-l.done:
	case <-ctx.Done():
		return nil, errUnresolved
	}
	t.seeds.mu.Lock()
	defer t.seeds.mu.Unlock()
	if t.seeds.lookups[seed] == l {
		delete(t.seeds.lookups, seed)
	}
	return slices.Clone(l.addrs), l.err
}

// contacts returns the addresses of all seeds that resolve in time.
func (t *Transport) contacts() []contact {
	ctx, cancel := context.WithTimeout(t.ctx, t.cfg.JoinTimeout)
	defer cancel()
	found := make([][]netip.AddrPort, len(t.cfg.Join))
	var wg sync.WaitGroup
	for i, seed := range t.cfg.Join {
		wg.Go(func() { found[i], _ = t.resolve(ctx, seed) })
	}
	wg.Wait()
	list := slices.Concat(found...)
	slices.SortFunc(list, netip.AddrPort.Compare)
	return contactsAt(slices.Compact(list))
}

func contactsAt(addrs []netip.AddrPort) []contact {
	list := make([]contact, len(addrs))
	for i, a := range addrs {
		list[i].addr = a
	}
	return list
}

var errUnresolved = errors.New("the name is still being resolved")

func (t *Transport) runLookup(l *lookup, seed string) {
	ctx, cancel := context.WithTimeout(t.ctx, lookupTimeout)
	defer cancel()
	port := t.socks.tcp.Addr().(*net.TCPAddr).AddrPort().Port()
	l.addrs, l.err = resolveSeed(ctx, seed, port)
	l.addrs = slices.DeleteFunc(l.addrs, t.socks.isOwn)
	if l.err != nil {
		t.count.inc(joinsFailed)
		t.log.Debug("swim: cannot resolve seed", "seed", seed, "err", l.err)
	}
	close(l.done)
}

// trySeeds contacts all seeds concurrently, and returns when all have answered or failed. It calls
// answered, if not nil, for each node that answers.
func (t *Transport) trySeeds(answered func()) {
	ctx, cancel := context.WithTimeout(t.ctx, t.cfg.JoinTimeout)
	defer cancel()
	var (
		wg       sync.WaitGroup
		mu       sync.Mutex
		tried    = map[netip.AddrPort]bool{}
		failures []transport.SeedFailure
	)
	fail := func(f transport.SeedFailure) {
		mu.Lock()
		defer mu.Unlock()
		failures = append(failures, f)
	}
	for _, seed := range t.cfg.Join {
		wg.Go(func() {
			addrs, err := t.resolve(ctx, seed)
			if err != nil {
				fail(transport.SeedFailure{Seed: seed, Cause: explainLookup(err)})
				return
			}
			mu.Lock()
			addrs = slices.DeleteFunc(addrs, func(a netip.AddrPort) bool {
				again := tried[a]
				tried[a] = true
				return again
			})
			mu.Unlock()
			t.pushPullAll(shuffled(contactsAt(addrs)), func(c contact, err error) {
				if err != nil {
					cause, foreign := t.explainFailure(ctx, c.addr, err)
					fail(transport.SeedFailure{Seed: seed, Addr: c.addr.String(), Cause: cause, Foreign: foreign})
				} else if answered != nil {
					answered()
				}
			})
		})
	}
	wg.Wait()
	if t.ctx.Err() == nil {
		t.recordAttempt(failures, len(tried) > 0)
	}
}

// recordAttempt records the outcome of an attempt to join. If this node is still alone, it logs
// why, with backoff. The tried argument reports whether there was any address to try.
func (t *Transport) recordAttempt(failures []transport.SeedFailure, tried bool) {
	slices.SortFunc(failures, func(a, b transport.SeedFailure) int { return strings.Compare(a.String(), b.String()) })
	alone := t.roster.isAlone()
	t.seeds.mu.Lock()
	defer t.seeds.mu.Unlock()
	t.seeds.failures, t.seeds.missed, t.seeds.tried = failures, failures, true
	switch {
	case !alone || tried && len(failures) == 0 || !t.seeds.reminder.isDue(time.Now()):
	case len(t.cfg.Join) == 0:
		t.log.Info("swim: there are no seeds: waiting for others to join")
	case len(failures) == 0:
		t.log.Info("swim: all seeds are this node itself: waiting for others to join")
	default:
		lines := make([]string, len(failures))
		for i, f := range failures {
			lines[i] = f.String()
		}
		t.log.Warn("swim: cannot join the cluster through any seed: serving alone, trying again", "seeds", strings.Join(lines, "; "))
	}
}

// recordJoined records that this node has live peers.
func (t *Transport) recordJoined() {
	t.seeds.mu.Lock()
	defer t.seeds.mu.Unlock()
	t.seeds.failures = nil
	t.seeds.reminder.restart(time.Now())
}

// A Reminder decides when to log a persistent condition: immediately, and then with exponential
// backoff. The zero value is ready to use.
type reminder struct {
	next    time.Time
	backoff time.Duration
}

// IsDue reports whether to log now.
func (r *reminder) isDue(now time.Time) bool {
	if now.Before(r.next) {
		return false
	}
	r.backoff = min(max(2*r.backoff, minBackoff), maxReminderBackoff)
	r.next = now.Add(r.backoff)
	return true
}

// Reset restarts the backoff. The next message is not due immediately, because the condition may be
// brief, as when peers restart.
func (r *reminder) restart(now time.Time) { *r = reminder{next: now.Add(minBackoff)} }

func explainLookup(err error) string {
	var dns *net.DNSError
	if errors.As(err, &dns) {
		return "the name does not resolve: " + dns.Err
	}
	return err.Error()
}

// explainFailure returns a short reason why a push/pull with a seed failed. A node that rejects it
// just closes the connection, so a link handshake then finds out whether the keys and cluster names
// match. The foreign result reports that a node answered, but that they do not.
func (t *Transport) explainFailure(ctx context.Context, a netip.AddrPort, err error) (cause string, foreign bool) {
	text := strings.TrimSpace(err.Error())
	_, dial, isDial := strings.Cut(text, "dial tcp")
	_, remote, isRemote := strings.Cut(text, "remote error: ")
	switch {
	case isDial:
		_, why, _ := strings.Cut(dial, ": ") // skip the address
		return strings.TrimPrefix(why, "connect: "), false
	case isRemote && !strings.HasPrefix(remote, "tls: "):
		return "refused: " + remote, false
	case strings.Contains(text, "i/o timeout"):
		return "connected, but there was no answer in time", false
	}
	c, err := t.socks.dial(ctx, a.String())
	if err == nil {
		err = t.links.Check(c)
	}
	switch {
	case err == nil:
		return "the seed has the same key and cluster name but closed the connection; it may be shutting down", false
	case errors.Is(err, stream.ErrKey):
		return "the seed uses another key, or only one of the two nodes has a key", true
	case errors.Is(err, stream.ErrCertificate):
		return err.Error(), true
	case errors.Is(err, stream.ErrCluster):
		return "the seed is a member " + err.Error(), true
	}
	return "the seed does not appear to be a scuttlebutt node: " + err.Error(), false
}

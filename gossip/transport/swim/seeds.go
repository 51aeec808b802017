package swim

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/swim/internal/addr"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/swim/internal/meta"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/swim/internal/roster"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/swim/internal/stats"
)

const lookupTimeout = time.Minute // resolvers have shorter timeouts of their own

// discoverSeed is the name of the seed that stands for the results of Config.Discover. It is treated
// like a DNS name with many addresses.
const discoverSeed = "Config.Discover"

// seedNames returns the seeds of a configuration.
func seedNames(cfg *Config) []string {
	if cfg.Discover == nil {
		return cfg.Join
	}
	return append(slices.Clone(cfg.Join), discoverSeed)
}

// seeds resolves the configured seeds, and remembers why they failed.
type seeds struct {
	ctx      context.Context                         // canceled when the transport stops
	names    []string                                // see seedNames
	discover func(context.Context) ([]string, error) // Config.Discover
	port     uint16                                  // for seeds without one
	isOwn    func(netip.AddrPort) bool
	roster   *roster.Roster
	count    *stats.Counters
	log      *slog.Logger
	wg       sync.WaitGroup // running lookups

	mu       sync.Mutex
	lookups  map[string]*lookup      // by seed: running, or finished but not yet used
	tried    bool                    // an attempt has ended
	failures []transport.SeedFailure // of the latest attempt
	missed   []transport.SeedFailure // like failures, but kept after the node has found peers
	reminder stats.Reminder
}

// A lookup is the resolution of one seed. It can yield both addresses and an error.
type lookup struct {
	done  chan struct{} // closed when addrs and err are set
	addrs []netip.AddrPort
	err   error
}

// resolve returns the addresses of a seed, except this node's own. The context bounds only the
// wait: a result that arrives too late goes to the next caller. Otherwise every call does a new
// lookup.
func (s *seeds) resolve(ctx context.Context, seed string) ([]netip.AddrPort, error) {
	s.mu.Lock()
	l := s.lookups[seed]
	if l == nil {
		l = &lookup{done: make(chan struct{})}
		s.lookups[seed] = l
		s.wg.Go(func() { s.runLookup(l, seed) })
	}
	s.mu.Unlock()
	select {
	case <-l.done:
	case <-ctx.Done():
		if seed == discoverSeed {
			return nil, errUndiscovered
		}
		return nil, errUnresolved
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.lookups[seed] == l {
		delete(s.lookups, seed)
	}
	return slices.Clone(l.addrs), l.err
}

// contacts returns the addresses of all seeds that resolve in time.
func (s *seeds) contacts(timeout time.Duration) []meta.Contact {
	ctx, cancel := context.WithTimeout(s.ctx, timeout)
	defer cancel()
	found := make([][]netip.AddrPort, len(s.names))
	var wg sync.WaitGroup
	for i, seed := range s.names {
		wg.Go(func() { found[i], _ = s.resolve(ctx, seed) })
	}
	wg.Wait()
	list := slices.Concat(found...)
	slices.SortFunc(list, netip.AddrPort.Compare)
	return contactsAt(slices.Compact(list))
}

func contactsAt(addrs []netip.AddrPort) []meta.Contact {
	list := make([]meta.Contact, len(addrs))
	for i, a := range addrs {
		list[i].Addr = a
	}
	return list
}

var (
	errUnresolved   = errors.New("the name is still being resolved")
	errUndiscovered = errors.New("discovery has not finished yet")
)

func (s *seeds) runLookup(l *lookup, seed string) {
	defer close(l.done)
	ctx, cancel := context.WithTimeout(s.ctx, lookupTimeout)
	defer cancel()
	names := []string{seed}
	if seed == discoverSeed && s.discover != nil {
		names, l.err = s.discover(ctx)
	}
	addrs, err := s.lookUp(ctx, names...)
	if l.addrs, l.err = addrs, cmp.Or(l.err, err); l.err != nil {
		s.count.Inc(stats.JoinsFailed)
		s.log.Debug("swim: cannot resolve seed", "seed", seed, "err", l.err)
	}
}

// lookUp returns the addresses of the names that resolve, except this node's own, and the first
// error. Unlike resolve, it leaves nothing behind when ctx ends.
func (s *seeds) lookUp(ctx context.Context, names ...string) ([]netip.AddrPort, error) {
	addrs, err := addr.ResolveSeeds(ctx, names, s.port)
	var dns *net.DNSError
	if errors.As(err, &dns) {
		cause := "the name does not resolve: " + dns.Err
		if len(names) > 1 || !strings.Contains(names[0], dns.Name) { // the seed does not show the name
			cause += " (" + dns.Name + ")"
		}
		err = errors.New(cause)
	}
	return slices.DeleteFunc(addrs, s.isOwn), err
}

// recordAttempt records the outcome of an attempt to join. If this node is still alone, it logs
// why, with backoff. The tried argument reports whether there was any address to try.
func (s *seeds) recordAttempt(failures []transport.SeedFailure, tried bool) {
	alone := s.roster.IsAlone()
	s.mu.Lock()
	defer s.mu.Unlock()
	s.failures, s.missed, s.tried = failures, failures, true
	switch {
	case !alone || tried && len(failures) == 0 || !s.reminder.IsDue(time.Now()):
	case len(s.names) == 0:
		s.log.Info("swim: there are no seeds: waiting for others to join")
	case len(failures) == 0 && s.discover != nil:
		s.log.Info("swim: Discover found no other node: waiting for others to join")
	case len(failures) == 0:
		s.log.Info("swim: all seeds are this node itself: waiting for others to join")
	default:
		s.log.Warn("swim: cannot join the cluster through any seed: serving alone, trying again", "seeds", describe(failures))
	}
}

// describe returns the failures on one line.
func describe(failures []transport.SeedFailure) string {
	lines := make([]string, len(failures))
	for i, f := range failures {
		lines[i] = f.String()
	}
	return strings.Join(lines, "; ")
}

// recordJoined records that this node has live peers.
func (s *seeds) recordJoined() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.failures = nil
	s.reminder.Reset(time.Now())
}

// failed returns the failures of the latest attempt, unless the node has live peers.
func (s *seeds) failed() []transport.SeedFailure {
	if !s.roster.IsAlone() {
		return nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.failures)
}

// anyMissing reports whether some seed has neither answered nor become a live member.
func (s *seeds) anyMissing() bool {
	s.mu.Lock()
	tried, missed := s.tried, s.missed
	s.mu.Unlock()
	return len(s.names) > 0 && !tried || slices.ContainsFunc(missed, func(f transport.SeedFailure) bool {
		addr, err := netip.ParseAddrPort(f.Addr)
		return err != nil || !s.roster.IsLive(addr)
	})
}

package addr

import (
	"log/slog"
	"net/netip"
	"slices"
	"sync/atomic"
)

// A Guess is an advertised address that the node has chosen itself. It can be checked against the
// routes to the seeds, and is safe for concurrent use.
type Guess struct {
	advertised netip.AddrPort
	log        *slog.Logger
	warned     atomic.Bool

	// These functions look up the machine's routes and addresses.
	sourceFor func(dst netip.Addr) netip.Addr
	siblings  func(netip.Addr) []netip.Addr
	local     func() []netip.Addr
}

// NewGuess returns a Guess for the address that [Advertised] has derived from advertise and bound.
// It returns nil if either of those names a specific host.
func NewGuess(advertise string, bound, advertised netip.AddrPort, log *slog.Logger) *Guess {
	host, _, _ := splitLocal(advertise)
	if host != "" || !bound.Addr().Unmap().IsUnspecified() {
		return nil
	}
	return &Guess{advertised: advertised, log: log, sourceFor: sourceFor, siblings: siblingAddrs, local: interfaceAddrs}
}

// Check logs a warning for the first seed that this machine reaches over another network. That
// layout may be intended, so it is not an error. Check sends nothing, and g may be nil.
func (g *Guess) Check(seed netip.AddrPort) {
	if g == nil || g.warned.Load() {
		return
	}

	source := g.sourceFor(seed.Addr())
	if !g.isOtherNetwork(source, seed.Addr()) {
		return
	}
	if g.warned.CompareAndSwap(false, true) {
		g.log.Warn("swim: this node reaches a seed from an address that it does not advertise: "+
			"if members should use the seed's network, put the source address or its interface's name in Config.Bind; "+
			"otherwise, set Config.Advertise to confirm the advertised address",
			"addr", g.advertised.String(), "source", source.String(), "seed", seed.String())
	}
}

// isOtherNetwork reports whether the route from source to seed leads to another machine, over a
// network that this node could advertise but does not.
func (g *Guess) isOtherNetwork(source, seed netip.Addr) bool {
	own := g.advertised.Addr()
	isUsable := source.IsValid() && !source.IsLoopback() && !isEgressOnly(source) && checkZone(source) == nil
	if !isUsable || source == own {
		return false
	}

	// On one network, an interface commonly has an IPv4 address and several IPv6 addresses.
	involvesIPv6 := source.Is6() || own.Is6()
	if involvesIPv6 && slices.Contains(g.siblings(own), source) {
		return false
	}
	return !slices.Contains(g.local(), seed)
}

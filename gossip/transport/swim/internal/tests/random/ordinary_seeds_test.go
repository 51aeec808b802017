//go:build long

package random

import (
	"context"
	"net"
	"net/netip"
	"slices"
	"strings"
)

// All servers have the same seed list. It has either the names of the first three machines, or the
// name of a service, which resolves to all running servers, whether they are ready or not.

const (
	seedCount   = 3
	serviceName = "service.example"
	unusedPort  = "30000"
)

// dnsRecords holds the addresses of each name.
type dnsRecords map[string][]netip.AddrPort

func (m *machine) hostName() string { return m.name + ".example" }

// seedList returns Config.Join for a release.
func (d *deployment) seedList(r release) []string {
	seeds := []string{serviceName}
	if !d.hasService {
		seeds = nil
		for _, m := range d.seeds {
			seeds = append(seeds, m.hostName())
		}
	}

	for i := range seeds {
		switch r {
		case wrongNames:
			seeds[i] = "misspelled-" + seeds[i]
		case wrongPort:
			seeds[i] += ":" + unusedPort
		}
	}
	return seeds
}

func (d *deployment) setDNSFails(fails bool) {
	if fails != d.dnsFails {
		d.history.notef("DNS fails: %t", fails)
	}
	d.dnsFails = fails
	d.updateDNS()
}

// updateDNS publishes the current records, on both sides of the partition.
func (d *deployment) updateDNS() {
	if d.dnsFails {
		d.records.Store(nil)
		return
	}

	records := dnsRecords{}
	for _, m := range d.seeds {
		records[m.hostName()] = []netip.AddrPort{m.addr}
	}
	for _, s := range d.in(starting, serving, leaving) {
		records[serviceName] = append(records[serviceName], s.machine.addr)
		s.hasResolved = true
	}
	d.records.Store(&records)
}

// resolve looks up a seed. The nodes call it on their own goroutines.
func (d *deployment) resolve(_ context.Context, seed string, _ uint16) ([]netip.AddrPort, error) {
	name, port, hasPort := strings.Cut(seed, ":")
	records := d.records.Load()
	if records == nil {
		return nil, &net.DNSError{Name: name, Err: "server misbehaving", IsTemporary: true}
	}

	addrs := (*records)[name]
	switch {
	case len(addrs) == 0:
		return nil, &net.DNSError{Name: name, Err: "no such host", IsNotFound: true}
	case hasPort:
		return []netip.AddrPort{netip.MustParseAddrPort(loopback.String() + ":" + port)}, nil
	}
	return slices.Clone(addrs), nil
}

// avoidLimits keeps the documented limits of the rule for founding a cluster out of all histories.
// In these cases, a new server sees exactly what it would see in a first boot, although the data
// exists elsewhere:
//
//   - Most or all of its seeds are new too, and the servers with the data are cut off or stopped.
//   - It is the first seed, and the others are stopped, or refuse it although they are running.
//
// Any change can lead there, so avoidLimits runs whenever time is about to pass. It kills such
// servers before they have waited long enough to found a cluster. It uses only the operator's
// knowledge, and the oracle excuses no server that founds a second cluster.
func (d *deployment) avoidLimits() {
	for {
		waiting := d.in(starting)
		for _, s := range waiting {
			s.isAtLimit = s.isAtLimit || (d.looksLikeFirstBoot(s) && d.hidesCluster(s))
		}

		i := slices.IndexFunc(waiting, func(s *server) bool { return s.isAtLimit && s.node != nil })
		if i < 0 {
			return
		}
		d.history.notef("%s could not tell this outage from a first boot", waiting[i])
		d.crash(waiting[i], false)
	}
}

// seedsOf returns the latest servers behind the correct seed list, other than s.
func (d *deployment) seedsOf(s *server) []*server {
	seeds := d.in(starting, serving, leaving)
	if !d.hasService {
		seeds = nil
		for _, m := range d.seeds {
			seeds = append(seeds, m.server)
		}
	}
	return slices.DeleteFunc(seeds, func(seed *server) bool { return seed == s })
}

func (s *server) hasRightSeeds() bool { return s.release != wrongNames && s.release != wrongPort }

// looksLikeFirstBoot reports whether the seeds of s would let it found a cluster, if it met no
// synced server.
func (d *deployment) looksLikeFirstBoot(s *server) bool {
	if s.machine.hasData || !s.hasResolved || !s.hasRightSeeds() {
		return false
	}

	seeds := d.seedsOf(s)
	answering, refusing := 0, 0
	for _, seed := range seeds {
		switch {
		case !d.onSameSide(s.machine, seed.machine):
		case seed.phase == stopped, seed.host.fenced != s.host.fenced:
			refusing++
		case d.reaches(s, seed):
			answering++
		default:
			return false // it rejects the key
		}
	}

	hasMajority := 1+answering > len(seeds)-answering
	isFirst := !d.hasService && s.machine == d.seeds[0]
	return hasMajority || (isFirst && answering+refusing == len(seeds))
}

// hidesCluster reports whether a cluster exists, or can be founded, of which s will meet no member.
func (d *deployment) hidesCluster(s *server) bool {
	seeds := d.seedsOf(s)
	meets := func(other *server) bool {
		hasData := other.phase == serving || other.machine.hasData
		isFound := slices.Contains(seeds, other) || other.hasRightSeeds()
		return hasData && isFound && d.reaches(s, other)
	}
	if slices.ContainsFunc(d.in(starting, serving), meets) {
		return false
	}

	isRival := func(other *server) bool { return !d.reaches(s, other) && d.looksLikeFirstBoot(other) }
	hasDisk := func(m *machine) bool { return m.hasData && !m.gone }
	return len(d.in(serving, leaving)) > 0 || slices.ContainsFunc(d.machines, hasDisk) || slices.ContainsFunc(d.in(starting), isRival)
}

package addr

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"sync"
)

const (
	srvScheme       = "srv://"
	parallelLookups = 16
)

// CheckSeed validates a seed without resolving it.
func CheckSeed(seed string) error {
	if name, ok := srvName(seed); ok {
		host, _, err := split(name)
		if _, notIP := netip.ParseAddr(host); err != nil || host == "" || host != name || notIP == nil {
			return fmt.Errorf("%q: %s must be followed by a DNS name without a port", seed, srvScheme)
		}
		return nil
	}
	if strings.Contains(seed, "://") {
		return fmt.Errorf("%q is neither an IP address nor a host name, and the only supported scheme is %s", seed, srvScheme)
	}
	if err := checkAddress(seed, checkZone); err != nil {
		return err
	}
	if host, port, _ := split(seed); host == "" && port == 0 {
		return fmt.Errorf("%q is an empty address", seed)
	}
	return nil
}

func srvName(seed string) (name string, ok bool) {
	return strings.CutPrefix(strings.TrimSpace(seed), srvScheme)
}

// ResolveSeed returns the addresses of a seed that can be dialed. If only some targets of an SRV
// name resolve, it returns both their addresses and an error.
func ResolveSeed(ctx context.Context, seed string, defaultPort uint16) ([]netip.AddrPort, error) {
	if err := CheckSeed(seed); err != nil {
		return nil, err
	}
	if name, ok := srvName(seed); ok {
		return resolveSRV(ctx, name, defaultPort)
	}
	host, port, _ := split(seed)
	ips, err := lookupHost(ctx, host)
	if err != nil {
		return nil, err
	}
	var list []netip.AddrPort
	for _, ip := range ips {
		if checkZone(ip) == nil {
			list = append(list, netip.AddrPortFrom(ip, cmp.Or(port, defaultPort)))
		}
	}
	if len(list) == 0 {
		return nil, fmt.Errorf("%v: %w", ips, errLinkLocal)
	}
	return list, nil
}

// ResolveSeeds returns the addresses of all seeds that resolve, and the error of the first one that
// does not.
func ResolveSeeds(ctx context.Context, seeds []string, defaultPort uint16) ([]netip.AddrPort, error) {
	found, errs := make([][]netip.AddrPort, len(seeds)), make([]error, len(seeds))
	var wg sync.WaitGroup
	slots := make(chan struct{}, parallelLookups)
	for i, seed := range seeds {
		slots <- struct{}{}
		wg.Go(func() {
			found[i], errs[i] = ResolveSeed(ctx, seed, defaultPort)
			<-slots
		})
	}
	wg.Wait()
	return slices.Concat(found...), cmp.Or(errs...)
}

// resolveSRV returns the addresses of all targets of a name's SRV records. It ignores priorities and
// weights, because a node contacts all of its seeds.
func resolveSRV(ctx context.Context, name string, defaultPort uint16) ([]netip.AddrPort, error) {
	_, records, lookupErr := net.DefaultResolver.LookupSRV(ctx, "", "", name) // may return both
	var targets []string
	for _, r := range records {
		if r.Target != "." { // which means that the service is not available
			targets = append(targets, net.JoinHostPort(r.Target, strconv.Itoa(int(r.Port))))
		}
	}
	if len(targets) == 0 {
		return nil, cmp.Or(lookupErr, errors.New("the SRV records name no host"))
	}
	list, err := ResolveSeeds(ctx, targets, defaultPort)
	return list, cmp.Or(lookupErr, err)
}

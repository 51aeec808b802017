package addr

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
)

// resolveInterface returns the address of the network interface with the given name, whose lookup
// as a host has failed with lookupErr. Any failure counts, because a host that has no working
// resolver must also be able to name its interfaces.
func resolveInterface(ctx context.Context, name string, lookupErr error) (netip.Addr, error) {
	if ctx.Err() != nil {
		return netip.Addr{}, lookupErr // the resolver might still have found a host
	}

	iface, err := net.InterfaceByName(name)
	if err != nil {
		return netip.Addr{}, fmt.Errorf("%w, and no network interface with that name was found", lookupErr)
	}
	ip, err := addrOfInterface(iface)
	if err != nil {
		return netip.Addr{}, fmt.Errorf("network interface %q: %w", name, err)
	}
	return ip, nil
}

func addrOfInterface(iface *net.Interface) (netip.Addr, error) {
	if iface.Flags&net.FlagUp == 0 {
		return netip.Addr{}, errors.New("it is down")
	}
	addrs, err := iface.Addrs()
	if err != nil {
		return netip.Addr{}, err
	}
	return chooseAddr(ipsOf(addrs))
}

// chooseAddr returns the address of an interface that other nodes are most likely to reach. If
// several are equally good, it returns the first, which is normally the primary address.
func chooseAddr(ips []netip.Addr) (netip.Addr, error) {
	if len(ips) == 0 {
		return netip.Addr{}, errors.New("it has no IP address")
	}

	isOrdinary := func(ip netip.Addr) bool { return !ip.IsLinkLocalUnicast() && !isEgressOnly(ip) }
	isOrdinaryIPv4 := func(ip netip.Addr) bool { return ip.Is4() && isOrdinary(ip) }
	for _, suits := range []func(netip.Addr) bool{isOrdinaryIPv4, isOrdinary, netip.Addr.Is4} {
		if i := slices.IndexFunc(ips, suits); i >= 0 {
			return ips[i], nil
		}
	}
	return netip.Addr{}, fmt.Errorf("it has only %v: %w", ips, errLinkLocal)
}

// interfaceAddrs returns the addresses of this machine's interfaces, or nil if the lookup fails.
func interfaceAddrs() []netip.Addr {
	addrs, _ := net.InterfaceAddrs()
	return ipsOf(addrs)
}

// siblingAddrs returns all addresses of the interface that has ip, or nil if they are unavailable.
func siblingAddrs(ip netip.Addr) []netip.Addr {
	ifaces, _ := net.Interfaces()
	for _, iface := range ifaces {
		addrs, _ := iface.Addrs()
		if ips := ipsOf(addrs); slices.Contains(ips, ip) {
			return ips
		}
	}
	return nil
}

func ipsOf(addrs []net.Addr) (ips []netip.Addr) {
	for _, a := range addrs {
		if p, err := netip.ParsePrefix(a.String()); err == nil {
			ips = append(ips, p.Addr().Unmap())
		}
	}
	return ips
}

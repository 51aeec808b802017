package addr

import (
	"log/slog"
	"net/netip"
	"strings"
	"testing"
)

func TestOnlyUnconfiguredHostIsGuess(t *testing.T) {
	advertised := netip.MustParseAddrPort("10.0.0.1:7946")
	for _, tt := range []struct {
		advertise, bound string
		want             bool
	}{
		{"", "[::]:7946", true},
		{"", "0.0.0.0:7946", true},
		{":17946", "[::]:7946", true},
		{"", "10.0.0.1:7946", false},
		{"10.0.0.1:0", "[::]:7946", false},
		{"eth0:0", "[::]:7946", false},
		{"Ethernet 2:0", "[::]:7946", false},
	} {
		g := NewGuess(tt.advertise, netip.MustParseAddrPort(tt.bound), advertised, nil)
		if got := g != nil; got != tt.want {
			t.Errorf("Advertise %q, bound to %s: is a guess = %t, want %t", tt.advertise, tt.bound, got, tt.want)
		}
	}
}

func TestGuessWarnsOnce(t *testing.T) {
	const (
		public = "203.0.113.1 192.168.0.1 2001:db8::1 2001:db8::11"
		vpn    = "10.0.0.1 10.0.0.11 fd00::1"
	)
	for _, tt := range []struct {
		name, own, seed, source string
		warnings                int
	}{
		{"VPN", "203.0.113.1", "10.0.0.2", "10.0.0.1", 1},
		{"IPv6 VPN", "203.0.113.1", "fd00::2", "fd00::1", 1},
		{"second subnet", "203.0.113.1", "192.168.0.2", "192.168.0.1", 1},
		{"same network", "203.0.113.1", "203.0.113.2", "203.0.113.1", 0},
		{"dual stack", "203.0.113.1", "2001:db8::2", "2001:db8::1", 0},
		{"temporary address", "2001:db8::1", "2001:db8::2", "2001:db8::11", 0},
		{"loopback", "203.0.113.1", "127.0.0.2", "127.0.0.1", 0},
		{"own address", "203.0.113.1", "10.0.0.1", "10.0.0.1", 0},
		{"own secondary address", "203.0.113.1", "10.0.0.11", "10.0.0.1", 0},
		{"no route", "203.0.113.1", "fd01::2", "", 0},
		{"link-local source", "203.0.113.1", "fd01::2", "fe80::1%eth0", 0},
		{"464XLAT", "2001:db8::1", "203.0.113.2", "192.0.0.4", 0},
	} {
		var log strings.Builder
		source, _ := netip.ParseAddr(tt.source)
		g := &Guess{
			advertised: netip.AddrPortFrom(netip.MustParseAddr(tt.own), 7946),
			log:        slog.New(slog.NewTextHandler(&log, nil)),
			sourceFor:  func(netip.Addr) netip.Addr { return source },
			siblings:   func(netip.Addr) []netip.Addr { return parseAddrs(public) },
			local:      func() []netip.Addr { return parseAddrs(public + " " + vpn) },
		}

		for port := range uint16(3) {
			g.Check(netip.AddrPortFrom(netip.MustParseAddr(tt.seed), 7946+port))
		}
		if got := strings.Count(log.String(), "WARN"); got != tt.warnings {
			t.Errorf("%s: got %d warnings, want %d:\n%s", tt.name, got, tt.warnings, &log)
		}
	}
}

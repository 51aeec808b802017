package addr

import (
	"net/netip"
	"strings"
	"testing"
)

func TestCheck(t *testing.T) {
	for _, tt := range []struct{ bind, advertise, seed, field, cause string }{
		{":0", "", " [::1] ", "", ""},
		{"0.0.0.0:1", "node.example:0", ":1", "", ""},
		{"Ethernet 2:1", "Ethernet 2:1", "a", "", ""},
		{":0", "", "Ethernet 2:1", "Join", "neither an IP address"},
		{":0", "", "srv://a b", "Join", "must be followed by a DNS name"},
		{"localhost", "", "a", "Bind", "missing port"},
		{"[fe80::1]:1", "", "a", "Bind", "link-local"},
		{":0", "0.0.0.0:1", "a", "Advertise", "wildcard"},
		{":0", "", ":0", "Join", "empty address"},
		{":0", "", "a:65536", "Join", "port must be"},
		{":0", "", "1.2.3.256", "Join", "neither an IP address"},
		{`":0"`, "", "a", "Bind", "without quotes"},
		{":0", "", `"10.0.0.1:1"`, "Join", "without quotes"},
		{":0", "", "provider=aws tag_key=kv", "Join", "auto-join"},
		{":0", "", "dns+a:1", "", ""},
	} {
		field, err := Check(tt.bind, tt.advertise, []string{tt.seed})
		if field != tt.field || (err == nil) != (field == "") || err != nil && !strings.Contains(err.Error(), tt.cause) {
			t.Errorf("Check(%q, %q, %q) = %q, %v; want %q, %q", tt.bind, tt.advertise, tt.seed, field, err, tt.field, tt.cause)
		}
	}
}

func TestResolveWildcards(t *testing.T) {
	bothVersions := netip.Addr{}
	for bind, want := range map[string]netip.Addr{
		":1":                 bothVersions,
		"[::]:1":             bothVersions,
		"[0:0::0]:1":         bothVersions,
		"[::%lo]:1":          bothVersions,
		"0.0.0.0:1":          netip.IPv4Unspecified(),
		"[::ffff:0.0.0.0]:1": netip.IPv4Unspecified(),
		"[::1]:1":            netip.IPv6Loopback(),
	} {
		got, err := Resolve(t.Context(), bind)
		if err != nil || got != netip.AddrPortFrom(want, 1) {
			t.Errorf("Resolve(%q) = %v, %v; want %v and port 1", bind, got.Addr(), err, want)
		}
	}
}

func TestMissesSocket(t *testing.T) {
	local := []netip.Addr{netip.MustParseAddr("10.0.0.1"), netip.MustParseAddr("10.0.0.2"), netip.MustParseAddr("fd00::1")}
	for _, tt := range []struct {
		advertised, bound string
		want              bool
	}{
		{"10.0.0.1:1", "10.0.0.1:1", false},
		{"10.0.0.1:1", "[::ffff:10.0.0.1]:1", false},
		{"10.0.0.1:1", "0.0.0.0:1", false},
		{"10.0.0.1:1", "[::]:1", false},
		{"[fd00::1]:1", "[::]:1", false},
		{"127.0.0.2:1", "127.0.0.2:1", false},
		{"192.0.2.1:2", "10.0.0.1:1", false}, // behind a NAT
		{"192.0.2.1:2", "[::]:1", false},

		{"[fd00::1]:1", "0.0.0.0:1", true},
		{"10.0.0.1:1", "[fd00::1]:1", true},
		{"10.0.0.2:1", "10.0.0.1:1", true},
		{"10.0.0.1:2", "[::]:1", true},
		{"10.0.0.1:1", "127.0.0.1:1", true},
		{"192.0.2.1:1", "127.0.0.1:1", true},
	} {
		got := missesSocket(netip.MustParseAddrPort(tt.advertised), netip.MustParseAddrPort(tt.bound), local)
		if got != tt.want {
			t.Errorf("missesSocket(%s, %s) = %t, want %t", tt.advertised, tt.bound, got, tt.want)
		}
	}
}

func TestRouteAddr(t *testing.T) {
	for _, tt := range []struct {
		v4, v6        string
		listensOnIPv6 bool
		want          string
	}{
		{"169.254.172.11", "2001:db8::1", true, "2001:db8::1"},
		{"192.0.0.4", "fd00::1", true, "fd00::1"},

		{"10.0.0.1", "2001:db8::1", true, "10.0.0.1"},
		{"169.254.7.1", "2001:db8::1", true, "169.254.7.1"},
		{"169.254.172.11", "2001:db8::1", false, "169.254.172.11"},
		{"169.254.172.11", "fe80::1", true, "169.254.172.11"},
		{"169.254.172.11", "no route", true, "169.254.172.11"},
	} {
		got, err := routeAddr(tt.listensOnIPv6, func(dst netip.Addr) netip.Addr {
			if dst.Is4() {
				return netip.MustParseAddr(tt.v4)
			}
			v6, _ := netip.ParseAddr(tt.v6)
			return v6
		})
		if err != nil || got.String() != tt.want {
			t.Errorf("%+v: got %v, %v", tt, got, err)
		}
	}
}

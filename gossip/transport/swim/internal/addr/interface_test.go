package addr

import (
	"net"
	"net/netip"
	"strings"
	"testing"
)

func parseAddrs(list string) (ips []netip.Addr) {
	for text := range strings.FieldsSeq(list) {
		ips = append(ips, netip.MustParseAddr(text))
	}
	return ips
}

func TestChooseAddr(t *testing.T) {
	for list, want := range map[string]string{
		"10.0.0.9 10.0.0.1":        "10.0.0.9",
		"fe80::1 fd00::1 10.0.0.1": "10.0.0.1",
		"fe80::1 fd00::9 fd00::1":  "fd00::9",
		"169.254.0.1 10.0.0.1":     "10.0.0.1",
		"169.254.0.1 fd00::1":      "fd00::1",
		"192.0.0.4 fd00::1":        "fd00::1",
		"fe80::1 169.254.0.1":      "169.254.0.1",
		"::1 127.0.0.1 10.0.0.1":   "127.0.0.1",
	} {
		if got, err := chooseAddr(parseAddrs(list)); err != nil || got.String() != want {
			t.Errorf("chooseAddr(%s) = %v, %v; want %s", list, got, err, want)
		}
	}
}

func TestUnusableInterface(t *testing.T) {
	_, down := addrOfInterface(&net.Interface{Name: "wg0"})
	_, empty := chooseAddr(nil)
	_, linkLocal := chooseAddr(parseAddrs("fe80::1"))
	for want, err := range map[string]error{"down": down, "no IP address": empty, "link-local": linkLocal} {
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want an error with %q", err, want)
		}
	}
}

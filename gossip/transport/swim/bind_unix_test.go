// The name of the loopback interface on Windows has spaces, which Bind rejects.

//go:build unix

package swim_test

import (
	"errors"
	"net"
	"net/netip"
	"strings"
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/swim"
)

func loopbackInterface(t *testing.T) string {
	ifaces, err := net.Interfaces()
	for _, iface := range ifaces {
		if iface.Flags&net.FlagLoopback != 0 {
			return iface.Name
		}
	}
	t.Fatalf("no loopback interface: %v, %v", ifaces, err)
	return ""
}

func TestInterfaceNameNeedsNoResolver(t *testing.T) {
	cfg := realConfig("a")
	cfg.Bind = loopbackInterface(t) + ":0"
	cfg.Advertise = loopbackInterface(t) + ":17946"
	if got := start(t, cfg).Addr(); got != "127.0.0.1:17946" {
		t.Errorf("Advertise %s: Addr() = %s, want 127.0.0.1:17946", cfg.Advertise, got)
	}
}

func TestHostNameWinsOverInterface(t *testing.T) {
	serveNames(t, netip.MustParseAddr("127.0.0.9"))
	cfg := realConfig("a")
	cfg.Advertise = loopbackInterface(t) + ":17946"
	if got := start(t, cfg).Addr(); got != "127.0.0.9:17946" {
		t.Errorf("Advertise %s: Addr() = %s, want 127.0.0.9:17946", cfg.Advertise, got)
	}
}

func TestNeitherHostNorInterface(t *testing.T) {
	for _, name := range []string{"missing0.100", "Missing 2"} {
		cfg := realConfig("a")
		cfg.Bind = name + ":0"
		_, err := swim.Start(t.Context(), cfg)
		if !errors.As(err, new(*net.DNSError)) || !strings.Contains(err.Error(), "no network interface") {
			t.Errorf("%q: got %v, want a DNSError that also mentions interfaces", name, err)
		}
	}
}

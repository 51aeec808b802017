//go:build long

package swim_test

import (
	"crypto/rand"
	"net"
	"slices"
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport"
)

// This test has a tag because it needs an address besides loopback, and listens on it.
func TestBindAll(t *testing.T) {
	t.Parallel()
	addrs, _ := net.InterfaceAddrs()
	if !slices.ContainsFunc(addrs, func(a net.Addr) bool { n, ok := a.(*net.IPNet); return ok && n.IP.IsGlobalUnicast() }) {
		t.Skip("this machine has no address besides loopback")
	}
	key := []byte(rand.Text()[:16])
	cfg := realConfig("a")
	cfg.Bind = "0.0.0.0:0"
	cfg.Key = key
	a := start(t, cfg)
	host, _, err := net.SplitHostPort(a.Addr())
	if ip := net.ParseIP(host); err != nil || ip == nil || ip.IsUnspecified() {
		t.Errorf("bound to all, Addr is %q, want an address that others can use", a.Addr())
	}
	cfg = realConfig("b", "localhost"+a.Addr()[len(host):])
	cfg.Bind, cfg.Advertise = ":0", "localhost:0"
	cfg.Key = key
	b := start(t, cfg)
	if host, _, _ := net.SplitHostPort(b.Addr()); host != "127.0.0.1" {
		t.Errorf("Advertise localhost:0: Addr() = %q, want host 127.0.0.1", b.Addr())
	}
	await(t, b, "a", transport.Alive)
	reaches(t, b, a, "a")
	reaches(t, a, b, "b")
}

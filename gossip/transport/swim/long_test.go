//go:build long

package swim_test

import (
	"net"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport"
)

// Receiving the longest acceptable member list repeatedly does not delay a node's probe replies
// enough for it to be suspected. The delay comes from CPU time, which virtual time does not count,
// so this test runs alone in real time.
func TestLongLists(t *testing.T) {
	cfg := realConfig("a")
	cfg.ProbeInterval, cfg.ProbeTimeout, cfg.MaxMembers = time.Second, 500*time.Millisecond, 1000
	a := start(t, cfg)
	cfg = realConfig("b", a.Addr())
	cfg.ProbeInterval, cfg.ProbeTimeout = time.Second, 500*time.Millisecond // the defaults, which allow about 5 seconds
	b := start(t, cfg)
	await(t, b, "a", transport.Alive)
	msg := longestList(t, openPort(t).tcp.Addr().(*net.TCPAddr).AddrPort().Port())
	done := make(chan struct{})
	missed := make(chan bool)
	go func() {
		for {
			list, changed := b.Members()
			for _, m := range list {
				if m.Name == "a" && m.State != transport.Alive {
					missed <- true
					return
				}
			}
			select {
			case <-changed:
			case <-done:
				missed <- false
				return
			}
		}
	}()
	for range 5 {
		sendRaw(t, dialTCP, a.Addr(), msg)
	}
	close(done)
	if <-missed {
		t.Error("b suspected a while it merged the lists")
	}
	if list, _ := a.Members(); len(list) != 1001 {
		t.Errorf("got %d members, want the node and 1,000 others", len(list))
	}
}

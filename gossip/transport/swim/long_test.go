//go:build long

package swim_test

import (
	"net"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport"
)

// The longest list of members that a node takes, sent again and again, keeps it from
// answering probes for less time than makes others suspect it. What delays the answers is
// processor time, which virtual time does not count, so this test runs alone in real time.
func TestLongLists(t *testing.T) {
	cfg := fast("a")
	cfg.ProbeInterval, cfg.ProbeTimeout, cfg.MaxMembers = time.Second, 500*time.Millisecond, 1000
	a := start(t, cfg)
	cfg = fast("b", a.Addr())
	cfg.ProbeInterval, cfg.ProbeTimeout = time.Second, 500*time.Millisecond // the defaults: some 5 s without an answer
	b := start(t, cfg)
	await(t, b, "a", transport.Alive)
	says := longestList(t, openPort(t).tcp.Addr().(*net.TCPAddr).AddrPort().Port())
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
		say(t, dialTCP, a.Addr(), says)
	}
	close(done)
	if <-missed {
		t.Error("a was taken for failed")
	}
	if list, _ := a.Members(); len(list) != 1001 {
		t.Errorf("%d members, at most 1,000 others", len(list))
	}
}

//go:build long || race

// CI runs these tests only with the race detector.

package swim_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/swim"
)

func TestJoinAndLeaveOnFaultyNetworks(t *testing.T) {
	for _, tt := range []struct {
		name          string
		size          int
		old, newcomer func(*host)
		secure        func(*swim.Config)
	}{
		{"healthy", 12, healthy, healthy, nil},
		{"no UDP", 3, noUDP, noUDP, nil},
		{"no UDP, sparse", sparse, noUDP, noUDP, nil},
		{"no UDP, key", 3, noUDP, noUDP, withSharedKey},
		{"no UDP, certificates", 3, noUDP, noUDP, withCertificate},
		{"no UDP in", 3, healthy, noUDPIn, nil},
		{"no UDP out", 3, healthy, noUDPOut, nil},
		{"NAT", 3, healthy, behindNAT, nil},
		{"NAT, certificates", 3, healthy, behindNAT, withCertificate},
		{"NAT, no UDP", 3, noUDP, behindNAT, nil},
		{"NAT, sparse", sparse, healthy, behindNAT, nil},
	} {
		t.Run(tt.name, func(t *testing.T) {
			virtual(t, func(t *testing.T, nw network) {
				s := &site{nw: nw, secure: tt.secure}
				s.grow(tt.size, tt.old)
				s.joinAndLeave(tt.newcomer)
			})
		})
	}
}

func TestNodesBehindNAT(t *testing.T) {
	for _, size := range []int{1, sparse} {
		t.Run(fmt.Sprint(size), func(t *testing.T) {
			virtual(t, func(t *testing.T, nw network) {
				s := &site{nw: nw}
				s.grow(size, healthy)
				s.grow(2, behindNAT)
				s.staysUp(30*time.Second, transport.Alive)
				x, y := s.hosts[size], s.hosts[size+1]
				for _, h := range []*host{s.hosts[0], x, y} {
					within(t, 2*time.Second, "confirming a write of "+h.name, h.confirmAll)
				}
				for _, h := range s.hosts {
					if lines := h.logs.lines(""); len(lines) > 0 {
						t.Errorf("%s warns: %q", h.name, lines)
					}
				}
				for _, h := range s.hosts[:size] {
					if names := h.tr.Unreached(); len(names) > 0 {
						t.Errorf("%s has no link to %q", h.name, names)
					}
				}

				// A relay can leave, and then a suspended node is found out although its links are open.
				if p, _ := partsOf(y).Roster.Find(x.name); size > 1 {
					for _, h := range s.hosts {
						if h.name == p.Details.Relays[0] {
							within(t, 3*time.Second, "leaving", h.node.Leave)
						}
					}
				}
				x.suspended.Store(true)
				if took := s.awaitAll(x, transport.Failed); took > 25*time.Second {
					t.Errorf("detecting the suspended node took %v", took)
				} else {
					t.Log(took)
				}
				s.awaitAll(y, transport.Alive)
			})
		})
	}
}

func TestDistantNodeCausesNoWarnings(t *testing.T) {
	for _, rtt := range []time.Duration{600 * time.Millisecond, 1200 * time.Millisecond, 2500 * time.Millisecond} {
		for name, secure := range map[string]func(*swim.Config){"plain": nil, "certificates": withCertificate} {
			t.Run(fmt.Sprint(rtt, " ", name), func(t *testing.T) {
				virtual(t, func(t *testing.T, nw network) {
					s := &site{nw: nw, secure: secure}
					s.grow(3, healthy)
					far := s.add(func(h *host) { nw.SetDelay(h.addr, rtt/2) })
					s.awaitAll(far, transport.Alive)
					s.staysUp(30*time.Second, transport.Suspect)
					s.staysUp(30*time.Second, transport.Alive)
					for _, h := range s.hosts {
						if lines := h.logs.lines(""); len(lines) > 0 {
							t.Errorf("%s warns: %q", h.name, lines)
						}
					}
				})
			})
		}
	}
}

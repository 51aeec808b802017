//go:build long || race

// CI runs these tests only with the race detector.

package swim_test

import (
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/swim"
)

// withDetectors gives the nodes of a site the given settings in turn.
func withDetectors(nw network, all ...gossip.Detector) *site {
	s := &site{nw: nw}
	s.secure = func(c *swim.Config) {
		d := all[len(s.hosts)%len(all)]
		c.ProbeInterval, c.ProbeTimeout, c.SuspicionMult = d.ProbeInterval, d.ProbeTimeout, d.SuspicionMult
		c.GossipInterval, c.PushPullInterval = d.GossipInterval, d.PushPullInterval
	}
	return s
}

// Each profile keeps a healthy cluster together, and detects a failure in its own time. In a mixed
// cluster, one fast node is enough.
func TestDetectorProfiles(t *testing.T) {
	t.Parallel()
	fast, lan, wan := gossip.DetectorFast(), gossip.DetectorLAN(), gossip.DetectorWAN()
	crash := func(h *host) { _ = h.node.Close() }
	suspend := func(h *host) { h.suspended.Store(true) } // its links stay open
	for _, tt := range []struct {
		name        string
		detectors   []gossip.Detector
		fault       func(*host)
		least, most time.Duration
	}{
		{"fast", []gossip.Detector{fast}, crash, 500 * time.Millisecond, 2 * time.Second},
		{"fast, suspended", []gossip.Detector{fast}, suspend, 500 * time.Millisecond, 2 * time.Second},
		{"lan", []gossip.Detector{lan}, crash, 4 * time.Second, 10 * time.Second},
		{"wan", []gossip.Detector{wan}, crash, 30 * time.Second, time.Minute},
		{"mixed", []gossip.Detector{fast, wan, wan}, crash, 500 * time.Millisecond, 2 * time.Second},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			virtual(t, func(t *testing.T, nw network) {
				s := withDetectors(nw, tt.detectors...)
				s.grow(3, healthy)
				s.staysUp(10*time.Second, transport.Alive)
				tt.fault(s.hosts[2])
				if took := s.awaitAll(s.hosts[2], transport.Failed); took < tt.least || took > tt.most {
					t.Errorf("the failure was detected after %v, want %v to %v", took, tt.least, tt.most)
				}
			})
		})
	}
}

// The fast profile leaves enough time to find a detour.
func TestFastDetectorWithDetours(t *testing.T) {
	t.Parallel()
	for name, fault := range map[string]func(*host){"no UDP": noUDP, "NAT": behindNAT} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			virtual(t, func(_ *testing.T, nw network) {
				s := withDetectors(nw, gossip.DetectorFast())
				s.grow(3, healthy)
				s.grow(1, fault)
				s.staysUp(10*time.Second, transport.Suspect)
			})
		})
	}
}

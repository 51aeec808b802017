//go:build long || race

// CI runs these tests only with the race detector.

package gossip

import (
	"testing"
	"time"
)

// The settings reach the transport, and zero fields get their defaults.
func TestDetectorSettings(t *testing.T) {
	const ms = time.Millisecond
	lan := Detector{ProbeInterval: time.Second, ProbeTimeout: 500 * ms, SuspicionMult: 4, GossipInterval: 200 * ms, PushPullInterval: 30 * time.Second}
	for _, tt := range []struct{ in, want Detector }{
		{Detector{}, lan},
		{DetectorLAN(), lan},
		{DetectorWAN(), DetectorWAN()},
		{DetectorFast(), DetectorFast()},
		{
			Detector{ProbeInterval: 300 * ms, SuspicionMult: 9},
			Detector{ProbeInterval: 300 * ms, ProbeTimeout: 150 * ms, SuspicionMult: 9, GossipInterval: 60 * ms, PushPullInterval: 30 * time.Second},
		},
	} {
		c := swimConfig(Config{Detector: tt.in}.withDefaults())
		got := Detector{
			ProbeInterval: c.ProbeInterval, ProbeTimeout: c.ProbeTimeout, SuspicionMult: c.SuspicionMult,
			GossipInterval: c.GossipInterval, PushPullInterval: c.PushPullInterval,
		}
		if got != tt.want {
			t.Errorf("with %+v, the transport gets %+v, want %+v", tt.in, got, tt.want)
		}
	}
}

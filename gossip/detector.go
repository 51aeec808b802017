package gossip

import (
	"cmp"
	"fmt"
	"time"
)

// Detector holds the timing of failure detection, for [Config.Detector]. Start from [DetectorLAN],
// [DetectorWAN], or [DetectorFast], or set only the fields that you need. A zero field selects its
// default, and the zero Detector is the same as DetectorLAN.
//
// Shorter times detect a crash sooner, but also mistake shorter pauses for one. A member that was
// declared failed by mistake returns by itself. Nodes with different settings work together, but any
// node can declare a member failed for the whole cluster, so the fastest settings prevail. See [Networking].
//
// Each duration must be between 10 milliseconds and 1 hour.
//
// [Networking]: https://github.com/insecure-scuttlebutt/scuttlebutt/blob/main/gossip/docs/networking.md
type Detector struct {
	// ProbeInterval is the time between probes. Each probe checks one member. The default is 1
	// second.
	ProbeInterval time.Duration

	// ProbeTimeout is how long the node waits for the answer to a probe over UDP, before it also
	// tries TCP and asks other members to try. It should exceed the usual round-trip time, and must
	// be less than ProbeInterval. The default is half of ProbeInterval, but at least 10 milliseconds.
	ProbeTimeout time.Duration

	// SuspicionMult scales the time that a member has to refute a suspicion before it is declared
	// failed. In a cluster of N nodes, that is at least SuspicionMult × max(1, log10 N) ×
	// ProbeInterval. The default is 4, and the maximum is 100.
	SuspicionMult int

	// GossipInterval is the time between the packets that spread suspicions, refutations, and other
	// membership changes. It does not affect replicated data; see [Config.Interval]. The default is
	// a fifth of ProbeInterval, but at least 10 milliseconds.
	GossipInterval time.Duration

	// PushPullInterval is the time between exchanges of the full member list with a random member.
	// It is scaled up in clusters of more than 32 nodes. The default is 30 seconds.
	PushPullInterval time.Duration
}

// DetectorLAN returns the default settings, which suit a data center or a cloud region. A small
// cluster declares a crashed node failed after about 6 seconds.
func DetectorLAN() Detector { return Detector{}.withDefaults() }

// DetectorWAN returns settings for networks with long delays or brief outages. A small cluster
// declares a crashed node failed after about 40 seconds.
func DetectorWAN() Detector {
	return Detector{
		ProbeInterval: 5 * time.Second, ProbeTimeout: 3 * time.Second, SuspicionMult: 6,
		GossipInterval: 500 * time.Millisecond, PushPullInterval: time.Minute,
	}
}

// DetectorFast returns settings for quick failover on a reliable local network. A small cluster
// declares a crashed node failed in under 2 seconds. It may do the same to a node that pauses for
// more than half a second.
func DetectorFast() Detector {
	return Detector{
		ProbeInterval: 125 * time.Millisecond, ProbeTimeout: 60 * time.Millisecond, SuspicionMult: 4,
		GossipInterval: 25 * time.Millisecond, PushPullInterval: 15 * time.Second,
	}
}

// Limits on the fields of Detector. The minimum catches a number that lacks its unit, and the maximums
// keep the suspicion timeout from overflowing.
const (
	minDetectorTime  = 10 * time.Millisecond
	maxDetectorTime  = time.Hour
	maxSuspicionMult = 100
)

func (d Detector) withDefaults() Detector {
	d.ProbeInterval = cmp.Or(d.ProbeInterval, time.Second)
	d.ProbeTimeout = cmp.Or(d.ProbeTimeout, max(d.ProbeInterval/2, minDetectorTime))
	d.SuspicionMult = cmp.Or(d.SuspicionMult, 4)
	d.GossipInterval = cmp.Or(d.GossipInterval, max(d.ProbeInterval/5, minDetectorTime))
	d.PushPullInterval = cmp.Or(d.PushPullInterval, 30*time.Second)
	return d
}

// check returns the name of the first invalid field and the reason. Defaults must have been applied.
func (d Detector) check() (field string, err error) {
	for _, f := range []struct {
		name  string
		value time.Duration
	}{
		{"ProbeInterval", d.ProbeInterval},
		{"ProbeTimeout", d.ProbeTimeout},
		{"GossipInterval", d.GossipInterval},
		{"PushPullInterval", d.PushPullInterval},
	} {
		if f.value < minDetectorTime || f.value > maxDetectorTime {
			return f.name, fmt.Errorf("%v is out of range: must be between %v and %v", f.value, minDetectorTime, maxDetectorTime)
		}
	}
	switch {
	case d.ProbeTimeout >= d.ProbeInterval:
		return "ProbeTimeout", fmt.Errorf("%v is not less than ProbeInterval (%v)", d.ProbeTimeout, d.ProbeInterval)
	case d.SuspicionMult < 1 || d.SuspicionMult > maxSuspicionMult:
		return "SuspicionMult", fmt.Errorf("%d is out of range: must be between 1 and %d", d.SuspicionMult, maxSuspicionMult)
	}
	return "", nil
}

package wan

import (
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/memnet"
)

// A path connects one node to the rest of its cluster.
type path struct {
	rtt  time.Duration
	rate int64 // bits per second in each direction, shared by all of the node's peers
}

const (
	localRTT         = time.Millisecond // between nodes that are not separated by a path
	minRTT, maxRTT   = 2 * time.Millisecond, 10 * time.Second
	minRate, maxRate = 10e3, 100e9

	// maxReliableRTT is the engine's timeout for an exchange. Beyond it, only some runs finish.
	maxReliableRTT = 5 * time.Second
)

// rateUnits lists the units of a rate, largest first.
var rateUnits = []struct {
	name string
	bits float64
}{{"Gbit", 1e9}, {"Mbit", 1e6}, {"kbit", 1e3}}

// faults returns the delay in one direction.
func (p path) faults() memnet.Faults {
	return memnet.Faults{MinDelay: p.rtt / 2, MaxDelay: p.rtt / 2}
}

// String returns the path in a form such as "150ms,100Mbit".
func (p path) String() string {
	rtt := p.rtt.String()
	for _, unit := range rateUnits {
		if float64(p.rate) >= unit.bits {
			return fmt.Sprintf("%s,%g%s", rtt, float64(p.rate)/unit.bits, unit.name)
		}
	}
	return rtt
}

func parseRTT(s string) (time.Duration, error) {
	d, err := time.ParseDuration(s)
	if err != nil || d < minRTT || d > maxRTT {
		return 0, fmt.Errorf("round-trip time %q, want %v to %v", s, minRTT, maxRTT)
	}
	return d, nil
}

func parseRate(s string) (bitsPerSecond int64, err error) {
	for _, unit := range rateUnits {
		number, ok := strings.CutSuffix(s, unit.name)
		n, err := strconv.ParseFloat(number, 64)
		if bits := n * unit.bits; ok && err == nil && bits >= minRate && bits <= maxRate {
			return int64(math.Round(bits)), nil
		}
	}
	return 0, fmt.Errorf("rate %q, want 10kbit to 100Gbit", s)
}

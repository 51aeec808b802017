package wan

import (
	"errors"
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/memnet"
)

// A path connects one node to the rest of its cluster. It implements [flag.Value].
type path struct {
	minRTT, maxRTT time.Duration
	rate           int64 // bits per second in each direction, shared by all of the node's peers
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

// faults returns the delay in one direction. It is drawn uniformly for each message, but the messages on a
// connection stay in order.
func (p path) faults() memnet.Faults {
	return memnet.Faults{MinDelay: p.minRTT / 2, MaxDelay: p.maxRTT / 2}
}

// steady returns the path without jitter, at its longest round-trip time.
func (p path) steady() path { return path{p.maxRTT, p.maxRTT, p.rate} }

// String returns the path in the syntax of Set.
func (p path) String() string {
	rtt := p.minRTT.String()
	if p.maxRTT != p.minRTT {
		rtt += "-" + p.maxRTT.String()
	}
	for _, unit := range rateUnits {
		if float64(p.rate) >= unit.bits {
			return fmt.Sprintf("%s,%g%s", rtt, float64(p.rate)/unit.bits, unit.name)
		}
	}
	return rtt
}

// Set parses a path such as "150ms,100Mbit" or "80ms-120ms,1Gbit".
func (p *path) Set(s string) (err error) {
	rtts, rate, ok := strings.Cut(s, ",")
	if !ok {
		return errors.New("want a round-trip time and a rate, such as 150ms,100Mbit or 80ms-120ms,1Gbit")
	}
	low, high, ok := strings.Cut(rtts, "-")
	if !ok {
		high = low
	}
	if p.minRTT, err = parseRTT(low); err != nil {
		return err
	}
	if p.maxRTT, err = parseRTT(high); err != nil {
		return err
	}
	if p.minRTT > p.maxRTT {
		return fmt.Errorf("round-trip times %q, want the shorter one first", rtts)
	}
	p.rate, err = parseRate(rate)
	return err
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

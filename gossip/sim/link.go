package sim

import (
	"fmt"
	"math/rand"
	"time"
)

// Link describes how the network treats messages from one node to another. The zero value is a
// perfect network.
type Link struct {
	// Delay draws the latency of each message. The default is no delay.
	Delay Delay
	// Loss is the probability that a message is lost.
	Loss float64
	// Duplicate is the probability that a message arrives twice. Each copy has its own delay.
	Duplicate float64
	// Late is the probability that a message is delayed by up to MaxLate more, so that later
	// exchanges overtake it.
	Late float64
	// MaxLate is the largest extra delay of a late message. The default is 8 seconds.
	MaxLate time.Duration
}

// Delay draws the latency of one message. A negative result is treated as zero.
type Delay func(rng *rand.Rand) time.Duration

// Constant returns a [Delay] that is always d.
func Constant(d time.Duration) Delay { return func(*rand.Rand) time.Duration { return d } }

// Uniform returns a [Delay] that is uniformly distributed from lo to hi.
func Uniform(lo, hi time.Duration) Delay {
	return func(rng *rand.Rand) time.Duration { return lo + time.Duration(rng.Int63n(int64(max(hi-lo, 0))+1)) }
}

// Exponential returns a [Delay] that is exponentially distributed with the given mean.
func Exponential(mean time.Duration) Delay {
	return func(rng *rand.Rand) time.Duration { return time.Duration(rng.ExpFloat64() * float64(mean)) }
}

// Normal returns a [Delay] that is normally distributed with the given mean and standard deviation.
func Normal(mean, deviation time.Duration) Delay {
	return func(rng *rand.Rand) time.Duration { return mean + time.Duration(rng.NormFloat64()*float64(deviation)) }
}

// SetLink replaces Config.Link and clears Config.LinkOf, for example to end network faults. It
// returns an error if l is invalid.
func (s *Sim) SetLink(l Link) error {
	if err := l.validate(); err != nil {
		return fmt.Errorf("sim: %w", err)
	}
	s.cfg.Link, s.cfg.LinkOf = l, nil
	return nil
}

// draw returns how long one message takes on top of now, and whether it is late.
func (l *Link) draw(rng *rand.Rand) (d time.Duration, late bool) {
	if l.Delay != nil {
		d = max(l.Delay(rng), 0)
	}
	if l.Late > 0 && rng.Float64() < l.Late {
		most := l.MaxLate
		if most == 0 {
			most = 8 * time.Second
		}
		return d + time.Duration(rng.Int63n(int64(most)+1)), true
	}
	return d, false
}

func (l *Link) validate() error {
	for _, p := range []struct {
		name string
		of   float64
	}{{"Loss", l.Loss}, {"Duplicate", l.Duplicate}, {"Late", l.Late}} {
		if !(p.of >= 0 && p.of <= 1) {
			return fmt.Errorf("%s is %v, must be between 0 and 1", p.name, p.of)
		}
	}
	if l.MaxLate < 0 {
		return fmt.Errorf("MaxLate is %v, must not be negative", l.MaxLate)
	}
	return nil
}

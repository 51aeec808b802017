package links

import "time"

const (
	// minAllowance is the delay that is acceptable on any path. Allowing more raises throughput, but
	// updates arrive later and fewer are superseded before they are sent (BenchmarkOverwrite).
	minAllowance = 5 * time.Millisecond
	// maxJitter limits the delay that is attributed to jitter, and with it the queue that can hide
	// behind jitter.
	maxJitter = 400 * time.Millisecond
	// maxJitterRatio limits that delay to a multiple of the base RTT. On a very short path, varying
	// delays come from busy processors, which a larger window does not help.
	maxJitterRatio = 32
	// jitterPerDrop converts the largest drop between two consecutive RTTs into the range of all
	// RTTs. The range is larger because a link keeps messages in order, which evens out their delays.
	jitterPerDrop = 4
	// dropDecay is the inverse of the fraction of the largest drop that is forgotten with each sample.
	dropDecay = 64
	// assumedByteTime is the time for one byte on a path that has not been measured: 1 Mbit/s.
	assumedByteTime = 8 * time.Microsecond
)

// rttEstimator derives the properties of a path from the round-trip times (RTTs) of receipts.
//
// It tells jitter from a queue by the load, which is the weight that was in flight when a message
// was sent. The delay in a queue falls only if the load falls, and at most in proportion. Any
// further drop from one RTT to the next is jitter.
type rttEstimator struct {
	base     time.Duration // the RTT without a queue or jitter; 0 before the first sample
	drop     time.Duration // the largest recent drop that the load does not explain
	last     time.Duration // the latest sample
	lastLoad int           // the load of that sample
	busy     bool          // this node is short of processor time, which makes RTTs vary on any path
}

// add records the RTT of a message that was sent under the given load.
func (r *rttEstimator) add(rtt time.Duration, load int) {
	if r.base == 0 || rtt < r.base {
		r.base = rtt
	}
	r.drop = max(r.drop-r.drop/dropDecay, min(r.last, r.timeFor(load))-rtt)
	r.last, r.lastLoad = rtt, load
}

// allowance returns by how much an RTT may exceed the base without indicating congestion.
func (r *rttEstimator) allowance() time.Duration {
	if r.busy {
		return max(minAllowance, r.base/2)
	}
	jitter := min(jitterPerDrop*r.drop, maxJitterRatio*r.base, maxJitter)
	return max(minAllowance, r.base, jitter)
}

// timeFor returns how long the path takes to deliver a weight, at the rate of the latest sample.
func (r *rttEstimator) timeFor(weight int) time.Duration {
	if r.lastLoad == 0 {
		return time.Duration(weight) * assumedByteTime
	}
	return time.Duration(float64(r.last) * float64(weight) / float64(r.lastLoad))
}

// weightIn returns the weight that the path delivers in d, or 0 before the first sample.
func (r *rttEstimator) weightIn(d time.Duration) float64 {
	return float64(r.lastLoad) * float64(d) / float64(max(r.last, 1))
}

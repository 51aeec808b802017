package flowcontrol

import (
	"cmp"
	"math"
	"time"
)

var _ Controller = (*Quota)(nil)

// Quota is a [Controller] that gives each node an equal share of the cluster's estimated capacity,
// and less while there is a backlog. Sharing then moves unused quota to the nodes that need it.
// Quota settles faster than [AIMD], and closer to the capacity. The zero value is ready to use.
type Quota struct {
	// Rate is the number of exchanges per second that a node starts or answers under load: 2/T for
	// a gossip interval T. It may be a best case, because Quota lowers its estimate under a heavy
	// backlog. The default is 2.
	Rate float64
	// Budget is the assumed number of updates that an exchange carries in each direction, until an
	// exchange reports the actual number. The default is 100.
	Budget float64
	// Use is the fraction of the capacity that is divided among the nodes (η). The default is 0.8.
	Use float64
	// Gain is the fraction of its distance from the quota that the maximum rate moves per exchange.
	// The default is 0.05.
	Gain float64
	// Full is the smoothed load (pending updates divided by the budget) above which the quota
	// shrinks. The default is 1.5.
	Full float64
	// Low is the smallest fraction to which load can shrink the quota. The default is 0.3.
	Low float64

	budget   float64   // last budget that an exchange reported
	lastTime time.Time // time of the last exchange
	load     float64   // pending/budget, smoothed
	discount float64   // fraction of the nominal capacity that has proved unavailable
	quota    float64   // quota after the last exchange; 0 before the first
}

// These rates apply per nominal exchange interval, 1/Quota.Rate.
const (
	smoothing    = 0.1  // weight of a new sample in the smoothed load
	decayRate    = 0.03 // fraction by which a heavy backlog lowers the capacity
	recoveryRate = 0.02 // fraction by which the capacity recovers without a backlog
)

const (
	maxDiscount  = 0.99 // limit of Quota.discount
	maxIntervals = 10   // maximum number of intervals that one sample counts for
)

// Adapt implements [Controller]. When the quota changes, the maximum rate is scaled by the same
// factor immediately, which preserves the effect of sharing. The rate also drifts slowly toward the
// quota, which corrects errors caused by lost messages. A node that wants no more than the quota
// always gets at least its desired rate.
func (q *Quota) Adapt(x Exchange, tau float64) float64 {
	if x.Budget > 0 && !math.IsInf(x.Budget, 1) {
		q.budget = x.Budget
	}
	q.updateLoad(q.intervalsSince(x.Time), clamp(x.Pending)/q.perExchange())
	was := q.quota
	q.quota = cmp.Or(q.Use, 0.8) * q.Capacity() / float64(max(x.Nodes, 1))
	if full := cmp.Or(q.Full, 1.5); q.load > full {
		q.quota *= max(cmp.Or(q.Low, 0.3), full/q.load)
	}
	if was == 0 {
		return q.quota
	}
	tau *= q.quota / was
	tau += cmp.Or(q.Gain, 0.05) * (q.quota - tau)
	if want := clamp(x.Mine.Desired); want <= q.quota {
		tau = max(tau, want)
	}
	return tau
}

// Capacity implements [Controller]. It returns Rate times the budget, reduced if a persistent
// backlog has shown that estimate to be too high.
func (q *Quota) Capacity() float64 {
	return clamp(cmp.Or(q.Rate, 2)*q.perExchange()) * (1 - q.discount)
}

func (q *Quota) perExchange() float64 { return cmp.Or(q.budget, q.Budget, 100) }

// intervalsSince returns the number of nominal intervals since the last exchange, and records now
// as the time of this one.
func (q *Quota) intervalsSince(now time.Time) float64 {
	n := 1.0
	if !q.lastTime.IsZero() {
		n = max(0, now.Sub(q.lastTime).Seconds()*cmp.Or(q.Rate, 2))
	}
	q.lastTime = now
	return n
}

// updateLoad adds a load sample that covers n intervals. A sample can exceed the smoothed load only
// by a limited amount, because one node that has been away has a large backlog that says nothing
// about the others. It also has an absolute cap, so that its effect decays quickly.
func (q *Quota) updateLoad(n, load float64) {
	m := min(n, maxIntervals)
	heavy := cmp.Or(q.Full, 1.5) / cmp.Or(q.Low, 0.3)
	q.load += (1 - math.Pow(1-smoothing, m)) * (min(load, 2*q.load+1, 2*heavy) - q.load)
	switch {
	case q.load > heavy: // the quota is at its floor, so the capacity is overestimated
		q.discount = min(1-(1-q.discount)*math.Pow(1-decayRate, m), maxDiscount)
	case q.load < 1:
		q.discount = max(1-(1-q.discount)*math.Pow(1+recoveryRate, n), 0)
	}
}

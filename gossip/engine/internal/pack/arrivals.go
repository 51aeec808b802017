package pack

import (
	"sort"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
)

// Arrivals records when the versions of a replica arrived at this node, in at most maxArrivals
// ranges. Recent arrivals are accurate to the next exchange, and older ones are coarser.
type Arrivals []arrival

// An arrival is a range of versions, which starts after the previous range.
type arrival struct {
	through      clock.Version
	since, until clock.Timestamp // when its first and last versions arrived
}

// maxArrivals limits the ranges of one replica. With 16, and a write every second for an hour, no
// range spans much more time than its age.
const maxArrivals = 16

// Record records that all updates up to version have arrived by now. It is called before every
// exchange, so that every update that is sent has an arrival time.
func (a *Arrivals) Record(version clock.Version, now time.Time) {
	n := len(*a)
	isRecorded := n > 0 && (*a)[n-1].through == version
	if isRecorded || version == 0 {
		return
	}
	if n > 0 && (*a)[n-1].through > version {
		*a, n = nil, 0 // a fork has reset the replica (R1)
	}
	at := clock.TimestampOf(now)
	if n > 0 && (*a)[n-1].until > at { // the clock was set back
		for i := range *a {
			(*a)[i].since, (*a)[i].until = min((*a)[i].since, at), min((*a)[i].until, at)
		}
	}
	if n == maxArrivals {
		a.merge(at)
	}
	*a = append(*a, arrival{version, at, at})
}

// merge joins the two adjacent ranges that span the least time relative to their age.
func (a *Arrivals) merge(now clock.Timestamp) {
	all := *a
	best, least := 0, 0.0
	for i := range all[:len(all)-1] {
		ago := now - all[i+1].until + 1
		if r := float64(all[i+1].until-all[i].since) / float64(ago); i == 0 || r < least {
			best, least = i, r
		}
	}
	all[best+1].since = all[best].since
	*a = append(all[:best], all[best+1:]...)
}

// Estimate returns when a version arrived. Within the recorded range, it picks the time that is
// closest to t.
func (a Arrivals) Estimate(version clock.Version, t clock.Timestamp) clock.Timestamp {
	return a.clamp(version, t, 0)
}

// clamp limits t, the timestamp of an update, to between slack before its arrival and its arrival.
func (a Arrivals) clamp(version clock.Version, t, slack clock.Timestamp) clock.Timestamp {
	i := sort.Search(len(a), func(i int) bool { return a[i].through >= version })
	if i == len(a) {
		return t
	}
	return min(max(t, a[i].since-min(slack, a[i].since)), a[i].until)
}

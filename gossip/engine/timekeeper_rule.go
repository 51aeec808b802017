package engine

import (
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine/internal/timerule"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/engineapi"
)

// This file connects the engine to package timerule, which states the rule for time. Every change
// to what the node knows about other clocks goes through a method here.

// clocks returns the input of the rule. It is small enough to be inlined, so it does not allocate.
func (tk *timekeeper) clocks(now time.Time) *timerule.Clocks {
	c := new(timerule.Clocks)
	tk.fillClocks(now, c)
	return c
}

func (tk *timekeeper) fillClocks(now time.Time, c *timerule.Clocks) {
	c.Own = tk.wall(now)
	c.Cluster = tk.cluster.Time(c.Own)
	c.Peers = tk.peers
	if ahead, sure := tk.cluster.Off(); !sure {
		c.Tie = ahead
	}
	if tk.isCutOff && tk.trusted != 0 {
		c.Estimate = tk.trusted.Add(max(now.Sub(tk.trustedAt), 0))
	}

	if parent, ok := tk.cfg.Clock.(engineapi.ParentClock); ok {
		c.ParentLead = parent.TTLLead()
		if tk.peerName != "" { // a group that never syncs has no reason to delay expiry
			c.ParentLag = parent.ExpiryLag()
		}
	}
}

// A clockSource describes the peer whose clock was read, and the other clocks that count.
type clockSource struct {
	name         string
	isLoneServer bool
	live         int // the number of live peers whose clocks count, including this one
	missing      int // the number of members that have failed, or not appeared since a restart
}

// hearClock records a reading of a peer's clock.
func (tk *timekeeper) hearClock(from clockSource, r clock.Reading) {
	tk.cluster.Hear(from.name, r, from.live)
	tk.peers.LacksClocks = tk.cluster.Heard() < from.live+from.missing
	tk.peers.HasLoneServer = from.isLoneServer
}

// forgetClock discards the reading of a peer's clock.
func (tk *timekeeper) forgetClock(name string) { tk.cluster.Forget(name) }

// hearTime records the time that a peer has reported.
func (tk *timekeeper) hearTime(name string, t clock.Timestamp) {
	tk.peerName = name
	tk.peers.Reported = t
}

// forgetTime discards the time that a peer last reported.
func (tk *timekeeper) forgetTime() { tk.peers.Reported = 0 }

// setCutOff records whether this node must estimate the time, because no peer can confirm it.
func (tk *timekeeper) setCutOff(isCutOff bool) { tk.isCutOff = isCutOff }

// confirm records that a peer has just reported both its wall clock and its cluster time.
func (tk *timekeeper) confirm(now time.Time) {
	tk.isCutOff = false
	tk.trusted = subtract(tk.clocks(now).Confirmed(), clock.Tolerance)
	tk.trustedAt = now
}

// finishRestore starts the estimate of the time at the latest stored timestamp, because the clock
// may have been set wrong while the node was down.
func (tk *timekeeper) finishRestore(now time.Time) {
	tk.trusted = tk.latestSeen
	tk.trustedAt = now
}

// establish allows other nodes to adopt this node's time.
func (tk *timekeeper) establish() { tk.cluster.Begin() }

// expiryTime returns the time up to which updates have expired. That is unknown just after this
// node's clock has jumped.
func (tk *timekeeper) expiryTime(now time.Time) (clock.Timestamp, bool) {
	if !tk.usesClusterTime() {
		return tk.now(now), true
	}
	return clock.TimestampOf(tk.clocks(now).Expiry()), !tk.cluster.Doubts(now, tk.cfg.Timeout)
}

// timerTime returns the time by the local timers at which [timekeeper.expiryTime] reaches t.
func (tk *timekeeper) timerTime(t clock.Timestamp) time.Time {
	last := tk.lastRead
	return last.Add(t.Reached().Sub(tk.clocks(last).Expiry().Round(0)))
}

// confirmedTime returns the time up to which expired values may be collected.
func (tk *timekeeper) confirmedTime() clock.Timestamp { return tk.clocks(tk.lastRead).Confirmed() }

// failureTime returns the timestamp with which a seat records a failure.
func (tk *timekeeper) failureTime(now time.Time) clock.Timestamp {
	return tk.clocks(now).Failure(tk.hlc.Last(), tk.latestSeen, tk.cfg.MaxDrift)
}

// sharedTime returns the time against which to measure the age of reports.
func (vs *voters) sharedTime(now time.Time) time.Time {
	c := vs.time.clocks(now)
	if vs.isGroupOnDevice() {
		return c.SharedWithServer()
	}
	return c.Shared()
}

// TTLStart implements [engineapi.Engine].
func (api internalAPI) TTLStart(now time.Time) (start time.Time, isTied bool) {
	c := api.engine.time.clocks(now)
	return c.TTLStart(), c.OpenTie() != 0
}

// ExpiryLag implements [engineapi.Engine].
func (api internalAPI) ExpiryLag(now time.Time) time.Duration {
	c := api.engine.time.clocks(now)
	return c.Cluster.Sub(c.Expiry())
}

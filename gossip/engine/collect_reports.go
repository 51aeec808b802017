package engine

import (
	"math"
	"sort"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine/internal/members"
)

// reportIntervalPerNode, multiplied by the number of members, is the minimum time between two
// reports of one member in a large cluster (R6).
const reportIntervalPerNode = 50 * time.Millisecond

// mergeReports keeps the reports of a message that are newer than the known ones.
func (e *Engine) mergeReports(now time.Time, all []Report, out *Output) {
	for i := range all {
		if r := &all[i]; r.Member.Node == e.state.self.Node && r.Member.Epoch > e.state.self.Epoch && r.Member.Epoch < math.MaxUint64 {
			e.renewIncarnation(now, r.Member, out) // a later incarnation of this node has reported (R1)
		}
		if r := &all[i]; r.Member.Node != "" && len(r.Member.Node) <= MaxName && r.Member != e.state.self {
			e.voters.mergeReport(now, r)
		}
	}
}

// addReports adds as many reports to a message as fit, unless the peer's hash of its reports,
// theirs, shows that it has the same ones.
func (e *Engine) addReports(p *peer, m *Message, theirs uint64) {
	if e.peers.followers[p.name] {
		m.Reports = e.upstreams.followerReports()
		return
	}
	if theirs == e.voters.reports.Sum() {
		return
	}
	all := e.voters.reports.Choose(e.cfg.Rand)
	m.Reports = all
	if e.packer.hasRoom(m) {
		return
	}
	m.Reports = all[:sort.Search(len(all), func(i int) bool {
		m.Reports = all[:i+1]
		return !e.packer.hasRoom(m)
	})]
}

// reportDue reports whether this node should write a report. It does so, at most once per report
// interval, if it has work or another node has asked for reports. A dirty node reports only so that
// seats can change.
func (gc *collector) reportDue(now time.Time, v members.View) bool {
	if gc.cfg.Silent || now.Sub(gc.reportedAt) < gc.voters.reportInterval {
		return false
	}
	if !gc.state.isClean() && !v.WantsSeatChange() {
		return false
	}
	return gc.hasWork(v) || v.ReportRequested(gc.state.self)
}

func (e *Engine) writeReport(now time.Time, v members.View) {
	e.collector.reportedAt = now
	e.publishReport(now, v, math.MaxUint64)
}

// publishReport spreads a new report, whose safe time is at most maxSafe.
func (e *Engine) publishReport(now time.Time, v members.View, maxSafe clock.Timestamp) {
	e.stats.Reports++
	written := e.time.hlc.Next(e.Time(now))
	r := &Report{
		Member: e.state.self, Head: e.state.lookup(e.state.self).version, HLC: written,
		View: v.Hash, Outside: v.Outside, Waits: e.collector.hasWork(v), Seats: e.voters.seats.Stamp(),
	}
	if e.Clean() {
		r.Safe = min(v.Safe(written), maxSafe)
		e.state.agreeTo(v.Proof())
	}
	e.voters.mergeReport(now, r)
	e.Hurry(now)
}

// report advances the seats, and writes a report if one is due. It returns the resulting view.
func (e *Engine) report(now time.Time) members.View {
	e.beginSeatChanges(now)
	if v := e.voters.view(now); e.collector.reportDue(now, v) {
		e.changeSeats(now, v.EndSeatChanges())
		e.writeReport(now, e.voters.view(now))
	}
	return e.voters.view(now)
}

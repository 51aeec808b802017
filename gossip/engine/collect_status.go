package engine

import (
	"slices"
	"time"
)

// EarlyCollections returns a number that grows whenever this node collects without waiting for all members.
func (e *Engine) EarlyCollections() uint64 { return e.collector.early.batches }

// ReportInterval returns the current time between reports. It exceeds Config.ReportInterval in a large cluster.
func (e *Engine) ReportInterval() time.Duration {
	return max(e.cfg.ReportInterval, e.voters.reportInterval)
}

// Blockers is like [Engine.Awaited], but omits the members that may only be waiting for others, unless no node would
// be left. It returns nil on a follower, which does not collect by reports.
func (e *Engine) Blockers() (nodes []string) {
	if e.upstreams.follows {
		return nil
	}
	for _, o := range e.collector.obstacles() {
		if o.Node != "" && !o.Reporting {
			nodes = append(nodes, o.Node)
		}
	}
	if len(nodes) == 0 {
		return e.Awaited()
	}
	slices.Sort(nodes)
	return slices.Compact(nodes)
}

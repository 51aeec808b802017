package monitor

import (
	"log/slog"
	"slices"
	"time"
)

const (
	unreachableRepeat    = 10 * time.Minute // between two warnings, unless another member becomes unreachable
	maxUnreachableLogged = 20               // names in one line
)

// Paths knows which members a node reaches directly.
type Paths interface {
	// Unreachable returns the sorted names of the members that answer only through other nodes.
	Unreachable() []string
	// Answers reports whether a member answers directly.
	Answers(name string) bool
}

// pathLog records which members have been logged as unreachable.
type pathLog struct {
	unreachable []string
	warned      time.Time // when all of them were last listed, or zero
}

// CheckPaths logs the members that have become unreachable, or no longer are. Calls must not overlap, and
// no locks may be held.
func (m *Monitor) CheckPaths(paths Paths) {
	p, names := &m.paths, paths.Unreachable()
	var restored, silent []string
	for _, name := range without(p.unreachable, names) {
		if paths.Answers(name) {
			restored = append(restored, name)
		} else {
			silent = append(silent, name)
		}
	}
	m.logNames(slog.LevelInfo, "members are directly reachable again", restored)
	m.logNames(slog.LevelInfo, "unreachable members have left, or no longer answer through other nodes either", silent)

	report := without(names, p.unreachable)
	if time.Since(p.warned) >= unreachableRepeat {
		report, p.warned = names, time.Time{}
	}
	if len(report) > 0 && p.warned.IsZero() {
		p.warned = time.Now()
	}
	m.logNames(slog.LevelWarn, "cannot reach live members directly, only through other nodes: check the firewalls and routes between this node and them", report)
	p.unreachable = names
}

func (m *Monitor) logNames(level slog.Level, text string, names []string) {
	if len(names) > 0 {
		m.log.Log(level, text, "peers", names[:min(len(names), maxUnreachableLogged)], "count", len(names))
	}
}

// without returns the names that are not in the sorted list omit.
func without(names, omit []string) []string {
	return slices.DeleteFunc(slices.Clone(names), func(name string) bool {
		_, found := slices.BinarySearch(omit, name)
		return found
	})
}

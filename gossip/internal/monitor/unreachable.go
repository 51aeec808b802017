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

// WatchPaths calls probe at each interval, and then logs the members that have become unreachable or
// ceased to be, until the core is closed.
func (m *Monitor) WatchPaths(interval time.Duration, probe func(), paths Paths) {
	ticker := time.NewTicker(interval)
	defer ticker.Stop()
	var before []string
	var warned time.Time
	for {
		select {
		case <-m.core.Done():
			return
		case <-ticker.C:
		}
		probe()
		names := paths.Unreachable()
		var restored, silent []string
		for _, name := range without(before, names) {
			if paths.Answers(name) {
				restored = append(restored, name)
			} else {
				silent = append(silent, name)
			}
		}
		m.logNames(slog.LevelInfo, "members are directly reachable again", restored)
		m.logNames(slog.LevelInfo, "unreachable members have left, or no longer answer through other nodes either", silent)

		report := without(names, before)
		if time.Since(warned) >= unreachableRepeat {
			report, warned = names, time.Time{}
		}
		if len(report) > 0 && warned.IsZero() {
			warned = time.Now()
		}
		m.logNames(slog.LevelWarn, "cannot reach live members directly, only through other nodes: check the firewalls and routes between this node and them", report)
		before = names
	}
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

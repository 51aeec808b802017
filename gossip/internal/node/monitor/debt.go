package monitor

import (
	"log/slog"
	"slices"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/message"
)

// DebtNames returns the sorted names of the writers in a debt.
func DebtNames(debt []message.Range) (names []string) {
	for _, rng := range debt {
		names = append(names, rng.Replica.Node)
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// checkDebt logs the beginning and the end of a debt. core.Mu must be held for writing.
func (m *Monitor) checkDebt(e *engine.Engine) {
	debt := e.Debt()
	isInDebt := len(debt) > 0
	if isInDebt == m.isInDebt {
		return
	}
	m.isInDebt = isInDebt

	switch {
	case isInDebt:
		const text = "this node is in debt: it may have missed deletes or writes of these nodes, " +
			"which no reachable peer can supply; it keeps working"
		m.logNames(slog.LevelWarn, text, DebtNames(debt))
	case e.HasWrittenOff():
		m.log.Log(slog.LevelWarn, "this node is no longer in debt: no peer could repay it, so some deleted keys may stay")
	default:
		m.log.Log(slog.LevelInfo, "this node is no longer in debt")
	}
}

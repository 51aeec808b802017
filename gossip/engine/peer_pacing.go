package engine

import "time"

// In a large cluster, one event can make all nodes hurry their rounds. If that slows the nodes down,
// answers and links come late, which must not lead to more exchanges or connections. This file
// limits the hurried rounds accordingly. The links carry the new updates in any case.

// maxHurriedExchanges is the number of unanswered exchanges at which a node in a large cluster skips
// its hurried rounds.
const maxHurriedExchanges = 2

// reliesOnNeighbors reports whether this node has links in a cluster that is too large for a full
// mesh. It returns false while a caller waits for confirmation from members that only rounds can ask.
func (e *Engine) reliesOnNeighbors() bool {
	return e.broadcast.isSparse() && e.Links() > 0 && !e.acks.LegacyLacks()
}

// seeksAdmission reports whether this node should try many members, to find one that already lists
// it. The others ignore it. Until most of its links are up, silence may just mean that the cluster is
// slow. Then every member that it tried would connect to it, and send it the same updates.
func (e *Engine) seeksAdmission(now time.Time) bool {
	return e.IsJoining(now) && 2*e.Links() > len(e.Neighbours())
}

// mayAddExchange reports whether a round may start an exchange beyond one per Interval.
func (e *Engine) mayAddExchange(now time.Time) bool {
	joinsLargeCluster := e.IsJoining(now) && e.broadcast.isSparse()
	waitsForAnswers := (e.reliesOnNeighbors() || joinsLargeCluster) && !e.seeksAdmission(now)
	if waitsForAnswers {
		return e.countUnanswered(now) < maxHurriedExchanges
	}
	return e.spareQueries(now) > 0
}

// staysOnLinks reports whether a round may choose only a neighbor, because an exchange with another
// peer may need a new connection. While a wanted link is down, the links may not connect all nodes,
// so the first exchange of each Interval may still have any partner.
func (e *Engine) staysOnLinks(now time.Time) bool {
	isHurried := e.rounds.Interval() < e.cfg.Interval
	if !isHurried || !e.reliesOnNeighbors() || e.seeksAdmission(now) {
		return false
	}
	isFirstOfInterval := now.Truncate(e.cfg.Interval).After(e.lastRound)
	return e.broadcast.isLinked() || !isFirstOfInterval
}

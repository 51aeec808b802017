package sim

import (
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// count is something that a simulation should see now and then.
type count int

const (
	countJoin count = iota
	countLeave
	countCrash
	countRestart
	countRestartKeeping
	countPause
	countForget
	countDetected
	countSkew
	countAttach
	countCutOff
	countLost
	countDuplicate
	countLate
	countReplay
	countToNobody
	countRefused
	countWrite
	countDelete
	countTTL
	countDependency
	countDirty
	countClean
	countClosedHole
	countOpenHole
	countBatchRefused
	countGap
	countPull
	countPush
	countCatchUp
	countRepair
	countRepaired
	countMismatch
	countEpoch
	countFork
	countAhead
	countHeld
	countTimeout
	countParts
	countCleaningAsked
	countCleaningGranted
	countCleaningRefused
	countRebased
	countReport
	countExpired
	countCollected
	countReset
	countGivenUp
	countRetire
	countVanished
	countAnew
	countRedated
	countHeldBack
	countReturn
	countLiveLost
	countLiveApplied
	countLiveGap
	countPrune
	countGraft
	countOldCopy
	countSnapshot
	countSketch
	countUnread
	countUnknown
	countExcusedTaken
	countExcusedStranded
	countExcusedForgotten
	countExcusedOrphan
	countExcusedMixed
	countExcusedStream
	countExcusedVanishedWrite
	countExcusedLate
	countExcusedHorizon
	countExcusedLost
	countExcusedCut
	countExcusedVanished
	countExcusedVanishedDead
	countExcusedDeps
	countExcusedClock
	counted
)

// countNames are the keys of Counts.
var countNames = [counted]string{
	countOldCopy: "restart from an old copy", countSnapshot: "snapshot of a store",
	countJoin: "join", countLeave: "leave", countCrash: "crash",
	countRestart: "restart without state", countRestartKeeping: "restart with state",
	countPause: "pause", countForget: "false removal", countDetected: "failure detected", countSkew: "clock stepped", countAttach: "late attach",
	countCutOff: "message cut off", countLost: "message lost", countDuplicate: "message duplicated",
	countLate: "late message", countReplay: "message replayed", countToNobody: "message to nobody",
	countRefused: "message refused", countWrite: "write", countDelete: "delete", countTTL: "write with a TTL", countDependency: "dependency",
	countDirty: "node became dirty", countClean: "node became clean", countClosedHole: "closed hole",
	countOpenHole: "open hole", countBatchRefused: "batch refused", countGap: "gap", countPull: "pull", countPush: "push", countCatchUp: "catch-up",
	countRepair: "repair", countRepaired: "update repaired", countMismatch: "state hashes differed",
	countEpoch: "new epoch", countFork: "fork", countAhead: "clock ran ahead", countHeld: "held replica", countTimeout: "time-out", countParts: "digest in parts",
	countCleaningAsked: "cleaning asked for", countCleaningGranted: "cleaning granted", countCleaningRefused: "cleaning refused",
	countRebased: "horizon rebased", countReport: "report", countExpired: "update expired", countCollected: "tombstone collected",
	countReset: "dead update removed", countGivenUp: "horizon given up",
	countRetire: "retire", countVanished: "replica vanished", countAnew: "node began anew", countRedated: "writes with new times",
	countHeldBack: "collection held back by a dirty member", countReturn: "return with unpublished writes",
	countLiveLost: "link broke with updates under way", countLiveApplied: "live update applied", countLiveGap: "live message with a gap",
	countPrune: "prune", countGraft: "graft",
	countSketch: "sketch", countUnread: "sketch that is not read", countUnknown: "sketch with a replica that is not known",

	// The checker applied one of the exceptions that gossip/docs/simulator.md lists.
	countExcusedTaken:         "I3 exception: withdrawn update",
	countExcusedStranded:      "I3 exception: stranded update",
	countExcusedForgotten:     "I7 exception: forgotten delete",
	countExcusedOrphan:        "I7 exception: orphaned delete",
	countExcusedMixed:         "I7 exception: earlier release",
	countExcusedStream:        "I3 exception: survey with streams",
	countExcusedVanishedWrite: "I19 exception: vanished replica",
	countExcusedLate:          "I3 exception: late write",
	countExcusedHorizon:       "I5 exception: vanished replica",
	countExcusedLost:          "I6 exception: member declared lost",
	countExcusedCut:           "I6 exception: withdrawn tombstone",
	countExcusedVanishedDead:  "I17 exception: superseded value",
	countExcusedVanished:      "I17 exception: member has not agreed",
	countExcusedDeps:          "Deps exception: incarnation has ended",
	countExcusedClock:         "HLC exception: clock far ahead",
}

// counts is how often each happened, without what the engines of present lives
// have counted themselves.
type counts [counted]uint64

func (c *counts) add(what count, n uint64) { c[what] += n }

// when counts something that may be the case.
func (c *counts) when(what count, is bool) {
	if is {
		c[what]++
	}
}

func (c *counts) drafts(all []model.Draft) {
	for _, d := range all {
		c.add(countWrite, 1)
		c.when(countDelete, d.Kind&model.Tombstone != 0)
		c.when(countTTL, d.TTL > 0)
		c.when(countDependency, len(d.Deps) > 0)
	}
}

// message counts what a message shows.
func (c *counts) message(m *engine.Message) {
	c.when(countPush, m.Kind == engine.Push)
	c.when(countPrune, m.Kind == engine.Prune)
	c.when(countGraft, m.Kind == engine.Graft)
	c.when(countParts, m.Digest.Parts > 1)
	if s := m.Digest.Sketch; s != nil {
		c.when(countSketch, m.Kind == engine.Syn)
		c.when(countUnread, s.Unread)
		c.when(countUnknown, len(s.Unknown) > 0)
	}
}

// asking names an exchange that its initiator began to be cleaned.
type asking struct {
	server   string
	exchange uint64
}

// cleaning counts how cleaning exchanges begin.
func (s *Sim) cleaning(from, to *Node, m *engine.Message) {
	switch {
	case m.Kind == engine.Syn && m.Cleaning && m.Digest.Part == 0:
		s.counts.add(countCleaningAsked, 1)
		s.asked[asking{to.name, m.Exchange}] = true
	case m.Kind == engine.Ack && len(s.asked) > 0 && m.Digest.Part == 0:
		s.counts.when(countCleaningRefused, s.asked[asking{from.name, m.Exchange}] && !m.Cleaning && !m.SaysEqual())
		delete(s.asked, asking{from.name, m.Exchange})
	}
}

// engine adds what an engine has counted.
func (c *counts) engine(e *engine.Engine) {
	s := e.Stats()
	c.add(countOpenHole, s.OpenHoles)
	c.add(countBatchRefused, s.BatchesRefused)
	c.add(countGap, s.Gaps)
	c.add(countLiveApplied, s.LiveApplied)
	c.add(countLiveGap, s.LiveGaps)
	c.add(countPull, s.Pulls)
	c.add(countCatchUp, s.CatchUps)
	c.add(countRepair, s.Repairs)
	c.add(countRepaired, s.Repaired)
	c.add(countMismatch, s.Mismatches)
	c.add(countEpoch, s.Epochs)
	c.add(countFork, s.Forks)
	c.add(countAhead, s.Held)
	c.add(countTimeout, s.Exchanges.Timeout)
	c.add(countCleaningGranted, s.Cleanings)
	c.add(countRebased, s.Rebased)
	c.add(countReport, s.Reports)
	c.add(countExpired, s.Expired)
	c.add(countCollected, s.Collected)
	c.add(countReset, s.Resets)
	c.add(countGivenUp, s.GivenUp)
	c.add(countVanished, s.Vanished)
	c.add(countAnew, s.Anew)
	c.add(countRedated, s.Redated)
}

// Counts returns how often each kind of fault, protocol event, and checker exception has occurred,
// keyed by name. If a count stays at 0 in a long run, the run did not test that case.
func (s *Sim) Counts() map[string]uint64 {
	c := s.counts
	for _, n := range s.nodes {
		c.engine(n.engine)
	}
	all := make(map[string]uint64, len(c))
	for i, n := range c {
		all[countNames[i]] = n
	}
	return all
}

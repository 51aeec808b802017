package random

import (
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport"
)

// A rule is a promise about membership.
type rule string

const (
	// Once a node has listed a process, it never goes back to an earlier one that has ended.
	predecessorReturns rule = "predecessor returns"
	// A node never lists a process as live after it has listed it as left, or has joined a cluster
	// whose members all knew that it had left.
	leftReturns rule = "left process returns"
	// Only a process that has called Leave is listed as left.
	falseLeave rule = "false leave"
	// A running process that no fault has touched is never listed as suspect or failed.
	falseFailure rule = "false failure"
	// Every connected member lists a successor within spreadRounds of the end of its Start.
	slowSuccessor rule = "slow successor"
	// The address and metadata in an entry belong to the process that it describes.
	mixedEntry rule = "mixed entry"
	// Owners returns only entries that Members lists as live.
	wrongOwner rule = "wrong owner"
	// After the faults, every node lists exactly the running processes as alive, with their metadata.
	noAgreement rule = "no agreement"
	// A process is refused if another one with its name answers, and never loses its name otherwise.
	wrongConflict rule = "wrong name conflict"
)

// spreadRounds is the number of gossip intervals in which news must reach every member.
const spreadRounds = 10

// isTemporary reports whether a name is the one under which a replaced process hands off its writes.
func isTemporary(name string) bool { return strings.HasSuffix(name, " (replaced)") }

// check compares the sightings with the facts. The run must have ended.
func (h *history) check(gossipInterval time.Duration) {
	knowledge := map[*record]map[*record]moment{}
	for _, o := range h.processes {
		inherited := h.inheritedLeaves(o, knowledge)
		knowledge[o] = h.checkOrder(o, "Members", o.members, inherited)
		h.checkOrder(o, "MemberEvents", o.events, inherited)
		h.checkEntries(o, "Members", o.members)
		h.checkEntries(o, "MemberEvents", o.events)
		h.checkEntries(o, "Owners", o.owners)
		h.checkSuccessors(o, spreadRounds*gossipInterval)
	}
}

// checkEntries checks the rules that apply to each entry by itself.
func (h *history) checkEntries(o *record, source string, seen []sighting) {
	for _, s := range seen {
		if s.forgotten || isTemporary(s.Name) {
			continue
		}
		fail := func(r rule, why string) {
			h.failf(r, s.at, s.Name, "%s of %s has %s, but %s", source, o.id, h.describe(s), why)
		}
		switch p := h.identify(s); {
		case p == nil:
			fail(mixedEntry, "no process of that name has that incarnation")
		case s.Addr != p.addr.String():
			fail(mixedEntry, "its address is "+p.addr.String())
		case len(s.Metadata) > 0 && (!isLive(s.Member) || !strings.HasPrefix(string(s.Metadata), p.id+"/")):
			fail(mixedEntry, "the metadata does not belong to that entry")
		case s.State == transport.Left && s.at < p.leaving:
			fail(falseLeave, "it has not called Leave")
		case (s.State == transport.Suspect || s.State == transport.Failed) && h.isUntouched(p, s.at) && !o.suspended.overlap(s.at, s.at):
			fail(falseFailure, "it is running, and no fault has touched it")
		}
	}
}

// isUntouched reports whether a process is running, and has been connected to everyone since it
// started. Another process that is suspended does not count until it wakes.
func (h *history) isUntouched(p *record, at moment) bool {
	return at < min(p.leaving, p.ended) && !h.faults.overlap(p.started, at) && !p.suspended.overlap(p.started, at)
}

// checkOrder checks the rules that depend on what an observer has listed before. It returns the time
// at which the observer learned of each leave.
func (h *history) checkOrder(o *record, source string, seen []sighting, inherited map[*record]moment) map[*record]moment {
	left := maps.Clone(inherited)
	current, all := map[string]*record{}, map[string][]*record{}
	for _, s := range seen {
		p, before := h.identify(s), current[s.Name]
		if current[s.Name] = p; p == nil {
			continue
		}
		if at, ok := left[p]; ok && isLive(s.Member) {
			h.failf(leftReturns, s.at, s.Name, "%s of %s has %s, but has known since %.4f that it left", source, o.id, h.describe(s), at.Seconds())
		} else if !ok && s.State == transport.Left && p.leaving <= s.at {
			left[p] = s.at
		}
		if p == before {
			continue
		}
		for _, q := range all[s.Name] {
			// A process that outlived a later one has kept the name, and is not its predecessor.
			if p.started < q.started && p.ended <= min(s.at, q.ended) {
				h.failf(predecessorReturns, s.at, s.Name, "%s of %s has %s, after it had %s", source, o.id, h.describe(s), q.id)
			}
		}
		all[s.Name] = append(all[s.Name], p)
	}
	return left
}

// inheritedLeaves returns the leaves that all members of the cluster knew of when o joined it. Those
// members are its seeds, and the running processes that they listed as live.
func (h *history) inheritedLeaves(o *record, knowledge map[*record]map[*record]moment) map[*record]moment {
	left := map[*record]moment{}
	if len(o.seeds) == 0 || !o.joined.cover(o.ready, o.ready) {
		return left
	}
	cluster := slices.Clone(o.seeds)
	for _, m := range h.processes {
		if m.started < o.started && o.started < m.ended && slices.ContainsFunc(o.seeds, func(seed *record) bool {
			s := seed.listed(m.name, o.started)
			return h.identify(s) == m && isLive(s.Member)
		}) {
			cluster = append(cluster, m)
		}
	}
	for p := range knowledge[o.seeds[0]] {
		if !slices.ContainsFunc(cluster, func(m *record) bool { at, ok := knowledge[m][p]; return !ok || at >= o.started }) {
			left[p] = o.ready
		}
	}
	return left
}

// checkSuccessors checks that an observer listed each successor in time.
func (h *history) checkSuccessors(o *record, limit time.Duration) {
	used := map[string]bool{}
	for _, p := range h.processes {
		isSuccessor := used[p.name]
		used[p.name] = true
		from := max(p.ready, o.ready)
		if !isSuccessor || from == never || o.started > p.ready || !p.joined.cover(p.ready, from+limit) || !o.joined.cover(from, from+limit) {
			continue
		}
		s := o.listed(p.name, from+limit)
		if q := h.identify(s); q == nil || q.started < p.started { // an even later process may have taken the name
			h.failf(slowSuccessor, from+limit, p.name, "%s lists %s, %v after the start of %s", o.id, h.describe(s), from+limit-p.ready, p.id)
		}
	}
}

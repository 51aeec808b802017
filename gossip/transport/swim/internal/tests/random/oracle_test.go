//go:build long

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
	// Most connected members list a successor within spreadRounds of the end of its Start, and all of
	// them within two push/pull intervals. Gossip goes to random peers, so it can miss a member.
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

// spreadRounds is the number of gossip intervals in which news must reach most members.
const spreadRounds = 10

// isTemporary reports whether a name is the one under which a replaced process hands off its writes.
func isTemporary(name string) bool { return strings.HasSuffix(name, " (replaced)") }

// check compares the sightings with the facts. The run must have ended.
func (h *history) check(gossipInterval, pushPullInterval time.Duration) {
	knowledge := map[*record]map[*record]moment{}
	for _, o := range h.processes {
		inherited := h.inheritedLeaves(o, knowledge)
		knowledge[o] = h.checkOrder(o, "Members", o.members, inherited)
		h.checkOrder(o, "MemberEvents", o.events, inherited)
		h.checkEntries(o, "Members", o.members)
		h.checkEntries(o, "MemberEvents", o.events)
		h.checkEntries(o, "Owners", o.owners)
	}
	used := map[string]bool{}
	for _, p := range h.processes {
		if used[p.name] && p.ready != never {
			h.checkSuccessor(p, spreadRounds*gossipInterval, 2*pushPullInterval)
		}
		used[p.name] = true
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

// checkSuccessor checks that most members listed a successor within one limit, and all within another.
func (h *history) checkSuccessor(p *record, most, all time.Duration) {
	// If all of its seeds stop, there may be no member left that has heard of it.
	hasSeed := slices.ContainsFunc(p.seeds, func(seed *record) bool { return seed.joined.cover(p.ready, p.ready+most) })
	if late, observers := h.lateObservers(p, most); hasSeed && len(late) > 1 && 2*len(late) >= observers {
		h.failf(slowSuccessor, p.ready+most, p.name, "%v, of %d members, do not list %s after %v", late, observers, p.id, most)
	}
	if late, _ := h.lateObservers(p, all); len(late) > 0 {
		h.failf(slowSuccessor, p.ready+all, p.name, "%v do not list %s after %v", late, p.id, all)
	}
}

// lateObservers counts the other processes that stayed connected to p for some time after its start, and
// returns the IDs of those that did not list it at the end of that time.
func (h *history) lateObservers(p *record, limit time.Duration) (late []string, observers int) {
	for _, o := range h.processes {
		from := max(p.ready, o.ready)
		if o == p || from == never || o.started > p.ready || !p.joined.cover(p.ready, from+limit) || !o.joined.cover(from, from+limit) {
			continue
		}
		observers++
		if q := h.identify(o.listed(p.name, from+limit)); q == nil || q.started < p.started { // an even later process may have taken the name
			late = append(late, o.id)
		}
	}
	return late, observers
}

//go:build system && linux

package faults

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"time"
)

// A rule is a kind of violation.
type rule string

const (
	lostWrite    rule = "lost write"
	undoneDelete rule = "undone delete"
	phantom      rule = "phantom value"
	diverged     rule = "divergence"
)

type violation struct {
	rule    rule
	key     string
	detail  string
	history []event // of the key
}

// describe formats the first few violations with their histories.
func describe(violations []violation) string {
	var b strings.Builder
	fmt.Fprintf(&b, "%d violations", len(violations))
	for _, v := range violations[:min(len(violations), 3)] {
		fmt.Fprintf(&b, "\n%s of %s: %s", v.rule, v.key, v.detail)
		for _, e := range v.history {
			fmt.Fprintf(&b, "\n  %s", e)
		}
	}
	return b.String()
}

// check returns the violations in a history, at most one per key. The events are in the order in
// which they ended. final has the state of each node after the faults and the clients have stopped.
//
// It relies on the clients' discipline. A key gets versions 1, 2, and so on, and then at most one
// delete. Each write is sent only once, and only to a node that shows the preceding one. So the
// writes of a key are totally ordered, whatever the clocks say.
func check(events []event, final map[string]state) []violation {
	keys := map[string][]event{}
	gone := map[string]bool{}
	for _, e := range events {
		if e.kind == discarded {
			gone[e.at.node] = true
		} else {
			keys[e.key] = append(keys[e.key], e)
		}
	}
	for _, s := range final {
		for key := range s {
			if _, ok := keys[key]; !ok {
				keys[key] = nil
			}
		}
	}
	var violations []violation
	for _, key := range slices.Sorted(maps.Keys(keys)) {
		h := newKeyHistory(keys[key])
		shown := map[string]int{}
		for node, s := range final {
			shown[node] = s[key]
		}
		if v := cmp.Or(h.checkReads(), checkAgreement(shown), h.checkFinal(shown, gone)); v != nil {
			v.key, v.history = key, h.events
			violations = append(violations, *v)
		}
	}
	return violations
}

// A keyHistory holds the events of one key.
type keyHistory struct {
	events []event
	last   int    // the highest version that a client sent
	delete *event // nil if no client sent one
}

func newKeyHistory(events []event) keyHistory {
	h := keyHistory{events: events}
	for _, e := range events {
		if e.isWrite() {
			h.last = max(h.last, e.version)
			if e.version == absent {
				h.delete = &e
			}
		}
	}
	return h
}

func (h keyHistory) wasWritten(version int) bool { return version != garbled && version <= h.last }

// deletedAt returns, for each process that is known to have applied the delete, when that became
// known. Such a process acknowledged the delete, or showed the deleted version and later no value.
func (h keyHistory) deletedAt() map[process]time.Duration {
	if h.delete == nil {
		return nil
	}
	seen, deleted := map[process]time.Duration{}, map[process]time.Duration{}
	for _, e := range h.events {
		seenAt, hasSeen := seen[e.at]
		if _, ok := deleted[e.at]; ok {
			continue
		}
		switch {
		case e.kind == read && e.version == h.last && !hasSeen:
			seen[e.at] = e.end
		case e.kind == read && e.version == absent && hasSeen && e.begin > seenAt && e.end > h.delete.begin,
			(e.kind == stored || e.kind == confirmed) && e.version == absent:
			deleted[e.at] = e.end
		}
	}
	return deleted
}

// checkReads checks the reads during the faults. They may be stale, and a node that has just
// restarted may even go back in time. But a process that has applied a delete never shows the key again.
func (h keyHistory) checkReads() *violation {
	deleted := h.deletedAt()
	for _, e := range h.events {
		if e.kind != read || e.version == absent {
			continue
		}
		if !h.wasWritten(e.version) {
			return &violation{rule: phantom, detail: fmt.Sprintf("%s showed %s", e.at, versionName(e.version))}
		}
		if at, ok := deleted[e.at]; ok && e.begin > at {
			return &violation{rule: undoneDelete, detail: fmt.Sprintf("%s showed %s after the delete", e.at, versionName(e.version))}
		}
	}
	return nil
}

func checkAgreement(shown map[string]int) *violation {
	versions := slices.Collect(maps.Values(shown))
	if slices.Min(versions) != slices.Max(versions) {
		return &violation{rule: diverged, detail: fmt.Sprintf("the nodes show the versions %v, where 0 is no value", shown)}
	}
	return nil
}

// checkFinal checks that the nodes show the newest write that must survive, or a later one. gone has
// the nodes whose directories were discarded.
func (h keyHistory) checkFinal(shown map[string]int, gone map[string]bool) *violation {
	const deleted = math.MaxInt // the delete comes after every version
	var (
		floor  int  // the newest write that must survive
		erased bool // a later write may have superseded it, and then been lost with its node
	)
	for _, e := range h.events {
		isGone := gone[e.at.node]
		switch {
		case e.kind == converged && e.version == absent:
			if floor > 0 { // otherwise the first write may still be in flight
				floor = deleted
			}
		case e.kind == converged, e.kind == confirmed, e.kind == stored && !isGone:
			floor, erased = max(floor, cmp.Or(e.version, deleted)), false
		case e.isWrite() && isGone:
			erased = true
		}
	}
	got := slices.Max(slices.Collect(maps.Values(shown)))
	switch {
	case !h.wasWritten(got):
		return &violation{rule: phantom, detail: "the nodes show " + versionName(got)}
	case got != absent && floor == deleted:
		return &violation{rule: undoneDelete, detail: "the nodes show " + versionName(got)}
	case got == absent && (h.delete != nil || erased || floor == deleted):
		return nil
	case got < floor:
		return &violation{rule: lostWrite, detail: fmt.Sprintf("the nodes show %s, want version %d or later", versionName(got), floor)}
	}
	return nil
}

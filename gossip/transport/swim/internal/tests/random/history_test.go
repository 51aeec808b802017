//go:build long

package random

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport"
)

// A moment is the virtual time since the start of a run.
type moment = time.Duration

const never = moment(1 << 62)

// A span is a period of time that includes both of its ends.
type span struct{ from, to moment }

type spans []span

func (s *spans) open(now moment) {
	if !s.isOpen() {
		*s = append(*s, span{now, never})
	}
}

func (s spans) close(now moment) {
	if s.isOpen() {
		s[len(s)-1].to = now
	}
}

func (s spans) isOpen() bool { return len(s) > 0 && s[len(s)-1].to == never }

func (s spans) cover(from, to moment) bool {
	return slices.ContainsFunc(s, func(s span) bool { return s.from <= from && to <= s.to })
}

func (s spans) overlap(from, to moment) bool {
	return slices.ContainsFunc(s, func(s span) bool { return s.from <= to && from <= s.to })
}

// A history records what really happened in a run, and what the nodes listed.
type history struct {
	begin time.Time

	mu        sync.Mutex // guards the history and its records
	processes []*record  // in the order in which they started
	faults    spans      // partitions, noise, and the moments at which a suspended process woke
	notes     []note
	findings  []finding
}

// A record is the history of one process.
type record struct {
	id          string // such as "c2" for the second process named c; its metadata begins with id and a slash
	name        string
	addr        netip.AddrPort
	seeds       []*record // the processes that ran at its seed addresses when it started
	incarnation [16]byte  // zero if Start failed

	started, ready moment // when Start was called, and when it returned without an error
	leaving        moment // when Leave was called
	ended          moment // when the process left, crashed, or gave up its name
	suspended      spans
	// joined holds the times when the process was certainly in the one cluster, and no fault kept
	// news from it.
	joined spans

	members []sighting // the changes in the result of Members
	events  []sighting // from MemberEvents
	owners  []sighting // the changes in the result of Owners
}

// A sighting is an entry that a node listed.
type sighting struct {
	gossip.Member
	at        moment
	forgotten bool // the name is no longer listed
}

func isLive(m gossip.Member) bool { return m.State == transport.Alive || m.State == transport.Suspect }

// A note is a line of the printed history.
type note struct {
	at   moment
	text string
}

// A finding is a violation of a rule.
type finding struct {
	note
	rule rule
	name string // of the member that was listed wrongly
}

func (h *history) now() moment { return time.Since(h.begin) }

// edit calls f with the history locked.
func (h *history) edit(f func(now moment)) {
	h.mu.Lock()
	defer h.mu.Unlock()
	f(h.now())
}

func (h *history) notef(format string, args ...any) {
	h.edit(func(now moment) { h.notes = append(h.notes, note{now, fmt.Sprintf(format, args...)}) })
}

func (h *history) failf(r rule, at moment, name, format string, args ...any) {
	h.edit(func(moment) {
		h.findings = append(h.findings, finding{note{at, fmt.Sprintf(format, args...)}, r, name})
	})
}

// identify returns the process that an entry describes, or nil if there is none.
func (h *history) identify(s sighting) (refused *record) {
	for _, p := range h.processes {
		switch {
		case p.name != s.Name || s.forgotten:
		case p.ready != never && p.incarnation == s.Incarnation:
			return p
		case p.ready == never && p.addr.String() == s.Addr && p.started <= s.at:
			refused = p // its incarnation is unknown
		}
	}
	return refused
}

// listed returns the entry that an observer's Members had for a name at some time.
func (r *record) listed(name string, at moment) sighting {
	for _, s := range slices.Backward(r.members) {
		if s.Name == name && s.at <= at {
			return s
		}
	}
	return sighting{Member: gossip.Member{Member: transport.Member{Name: name}}, forgotten: true}
}

func (h *history) describe(s sighting) string {
	if s.forgotten {
		return "no " + s.Name
	}
	id := s.Name
	if p := h.identify(s); p != nil {
		id = p.id
	}
	return fmt.Sprintf("%s as %s at %s with metadata %q", id, s.State, s.Addr, s.Metadata)
}

// format returns the history up to some time, with the sightings for which show returns true.
func (h *history) format(until moment, show func(sighting) bool) string {
	lines := slices.Clone(h.notes)
	for _, o := range h.processes {
		for _, s := range o.members {
			if show(s) {
				lines = append(lines, note{s.at, fmt.Sprintf("    %s lists %s", o.id, h.describe(s))})
			}
		}
	}
	slices.SortStableFunc(lines, func(a, b note) int { return cmp.Compare(a.at, b.at) })
	var b strings.Builder
	for _, l := range lines {
		if l.at <= until {
			fmt.Fprintf(&b, "%10.4f %s\n", l.at.Seconds(), l.text)
		}
	}
	return b.String()
}

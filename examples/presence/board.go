package main

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"
	"unicode"

	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

const (
	keepGone     = 15 * time.Second // how long a departed service stays listed
	keepEvents   = 5
	maxNameWidth = 16 // in columns, for a name or a role
)

// board holds the services that a node sees, and recent events. It is safe for concurrent use.
type board struct {
	self  string
	begin time.Time

	mu     sync.Mutex
	rows   map[string]row
	events []event
}

type row struct {
	name string
	service
	gone time.Time // zero while the service is present
}

type event struct {
	at   time.Duration // since the board was created
	text string
}

func (e event) String() string { return fmt.Sprintf("%6.1fs  %s", e.at.Seconds(), e.text) }

func newBoard(self string, now time.Time) *board {
	return &board{self: self, begin: now, rows: map[string]row{}}
}

// apply records a change. It returns an event if a service joined, left, restarted, or changed its
// role, but not if only its load changed.
func (b *board) apply(now time.Time, c model.PresenceChange[service]) (event, bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	r := b.rows[c.Node]
	r.name = c.Node
	text := ""
	switch {
	case c.Gone:
		r.gone = now
		text = fmt.Sprintf("%s (%s) is gone", sanitize(c.Node), sanitize(r.Role))
	case !c.Existed || c.Old.Role != c.Value.Role || !c.Old.Since.Equal(c.Value.Since):
		text = fmt.Sprintf("%s joined as %s", sanitize(c.Node), sanitize(c.Value.Role))
		fallthrough
	default:
		r.service, r.gone = c.Value, time.Time{}
	}
	b.rows[c.Node] = r
	if text == "" {
		return event{}, false
	}
	e := event{now.Sub(b.begin), text}
	b.events = append(b.events, e)
	b.events = b.events[max(0, len(b.events)-keepEvents):]
	return e, true
}

// list drops services that left more than keepGone ago. It returns the other rows, sorted by role
// and name, and the recent events.
func (b *board) list(now time.Time) ([]row, []event) {
	b.mu.Lock()
	defer b.mu.Unlock()
	maps.DeleteFunc(b.rows, func(_ string, r row) bool { return !r.gone.IsZero() && now.Sub(r.gone) > keepGone })
	all := slices.SortedFunc(maps.Values(b.rows), func(x, y row) int {
		return cmp.Or(strings.Compare(x.Role, y.Role), strings.Compare(x.name, y.name))
	})
	return all, slices.Clone(b.events)
}

// frame renders the board as at most the given number of lines. They leave the last column empty,
// so that they never wrap.
func (b *board) frame(now time.Time, cols, lines int) []string {
	rows, events := b.list(now)
	alive := 0
	leastBusy := map[string]row{} // by role
	var order []string
	var table []string
	for _, r := range rows {
		if !r.gone.IsZero() {
			table = append(table, faint+fmt.Sprintf("%-*s  %-*s  gone for %.0f s", maxNameWidth, sanitize(r.name), maxNameWidth, sanitize(r.Role), now.Sub(r.gone).Seconds()))
			continue
		}
		alive++
		if best, ok := leastBusy[r.Role]; !ok {
			order = append(order, r.Role)
			leastBusy[r.Role] = r
		} else if r.Load < best.Load {
			leastBusy[r.Role] = r
		}
		load := min(max(r.Load, 0), 100)
		bar := strings.Repeat("#", load/10) + strings.Repeat(".", 10-load/10)
		table = append(table, fmt.Sprintf("%-*s  %-*s  %s %3d %%  %s", maxNameWidth, sanitize(r.name), maxNameWidth, sanitize(r.Role), bar, load, now.Sub(r.Since).Truncate(time.Second)))
	}
	all := []string{
		bold + fmt.Sprintf("%d services, as seen by %s", alive, sanitize(b.self)), "",
		bold + fmt.Sprintf("%-*s  %-*s  %-16s  up", maxNameWidth, "node", maxNameWidth, "role", "load"),
	}
	all = append(append(all, table...), "")
	var best strings.Builder
	best.WriteString("least busy:")
	for _, role := range order {
		fmt.Fprintf(&best, "  %s %s", sanitize(role), sanitize(leastBusy[role].name))
	}
	all = append(all, best.String(), "")
	for _, e := range events {
		all = append(all, e.String())
	}
	if len(all) > lines {
		all = all[:max(lines, 1)]
	}
	for i, l := range all {
		all[i] = crop(l, cols-1)
	}
	return all
}

// sanitize makes text from another node safe to print on a terminal, and truncates it.
func sanitize(s string) string {
	s = strings.Map(func(r rune) rune {
		if unicode.IsPrint(r) && r < 0x300 { // one column wide
			return r
		}
		return '?'
	}, s)
	if r := []rune(s); len(r) > maxNameWidth {
		return string(r[:maxNameWidth-1]) + "~"
	}
	return s
}

//go:build system && linux

package faults

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

// parseHistory returns the events of the key "k" from a list such as "a#1 confirmed 1, b#2 read 0".
// Each event ends before the next begins, unless it is marked as "slow": then it began before all others.
func parseHistory(t *testing.T, text string) []event {
	kinds := map[string]eventKind{
		"read": read, "unknown": unknown, "stored": stored, "confirmed": confirmed, "discarded": discarded, "converged": converged,
	}
	var events []event
	for i, item := range strings.Split(text, ", ") {
		e := event{key: "k", begin: time.Duration(2*i + 1), end: time.Duration(2*i + 2)}
		item, slow := strings.CutPrefix(item, "slow ")
		if slow {
			e.begin = 0
		}
		var kind string
		if _, err := fmt.Sscanf(item, "%1s#%d %s %d", &e.at.node, &e.at.start, &kind, &e.version); err != nil || kinds[kind] == "" {
			t.Fatalf("invalid event %q: %v", item, err)
		}
		e.kind = kinds[kind]
		events = append(events, e)
	}
	return events
}

func TestCheck(t *testing.T) {
	// Version 0 is a delete, or no value. The final versions are those of two nodes.
	for _, c := range []struct {
		name, history string
		final         [2]int
		want          rule
	}{
		{"confirmed write kept", "a#1 confirmed 1", [2]int{1, 1}, ""},
		{"confirmed write lost", "a#1 confirmed 1", [2]int{0, 0}, lostWrite},
		{"confirmed overwrite lost", "a#1 confirmed 1, b#2 confirmed 2", [2]int{1, 1}, lostWrite},
		{"confirmed write lost with its author", "a#1 confirmed 1, a#1 discarded 0", [2]int{0, 0}, lostWrite},
		{"stored write lost", "a#1 stored 1, b#2 discarded 0", [2]int{0, 0}, lostWrite},
		{"stored write lost with its only disk", "a#1 stored 1, a#3 discarded 0", [2]int{0, 0}, ""},
		{"lost overwrite takes its predecessor along", "a#1 confirmed 1, b#2 stored 2, b#2 discarded 0", [2]int{0, 0}, ""},
		{"lost overwrite excuses no older version", "a#1 confirmed 1, a#1 confirmed 2, b#2 stored 3, b#2 discarded 0", [2]int{1, 1}, lostWrite},
		{"lost write excuses no later one", "b#2 stored 1, a#1 confirmed 2, b#2 discarded 0", [2]int{0, 0}, lostWrite},

		{"unknown write applied", "a#1 confirmed 1, a#1 unknown 2", [2]int{2, 2}, ""},
		{"unknown write not applied", "a#1 confirmed 1, a#1 unknown 2", [2]int{1, 1}, ""},
		{"unknown write seen before a crash", "a#1 confirmed 1, a#1 unknown 2, a#1 read 2", [2]int{1, 1}, ""},
		{"unknown write excuses no loss", "a#1 confirmed 1, a#1 unknown 2", [2]int{0, 0}, lostWrite},
		{"unknown write applied late", "a#1 unknown 1, -#0 converged 0", [2]int{1, 1}, ""},
		{"unknown write lost after convergence", "a#1 unknown 1, -#0 converged 1, a#1 discarded 0", [2]int{0, 0}, lostWrite},
		{"unknown delete applied", "a#1 confirmed 1, a#1 unknown 0", [2]int{0, 0}, ""},
		{"unknown delete not applied", "a#1 confirmed 1, a#1 unknown 0", [2]int{1, 1}, ""},

		{"delete kept", "a#1 confirmed 1, a#1 confirmed 0", [2]int{0, 0}, ""},
		{"confirmed delete undone", "a#1 confirmed 1, a#1 confirmed 0, a#1 discarded 0", [2]int{1, 1}, undoneDelete},
		{"stored delete undone", "a#1 confirmed 1, b#2 stored 0", [2]int{1, 1}, undoneDelete},
		{"stored delete lost with its only disk", "a#1 confirmed 1, b#2 stored 0, b#2 discarded 0", [2]int{1, 1}, ""},
		{"unknown delete undone after convergence", "a#1 stored 1, a#1 unknown 0, -#0 converged 0", [2]int{1, 1}, undoneDelete},
		{"delete undone for a moment", "a#1 stored 1, a#1 stored 0, a#1 read 1", [2]int{0, 0}, undoneDelete},
		{"observed delete undone", "a#1 stored 1, a#1 stored 2, b#2 read 2, a#1 unknown 0, b#2 read 0, b#2 read 1", [2]int{0, 0}, undoneDelete},

		{"stale read on another node", "a#1 stored 1, a#1 confirmed 0, b#2 read 1", [2]int{0, 0}, ""},
		{"stale read after a restart", "a#1 stored 1, a#1 stored 0, a#3 read 1", [2]int{0, 0}, ""},
		{"value arrives late", "a#1 stored 1, a#1 stored 0, b#2 read 0, b#2 read 1", [2]int{0, 0}, ""},
		{"read overlaps the delete", "a#1 stored 1, a#1 stored 0, slow a#1 read 1", [2]int{0, 0}, ""},
		{"reads overlap", "a#1 stored 1, b#2 read 1, a#1 stored 0, slow b#2 read 0, b#2 read 1", [2]int{0, 0}, ""},
		{"read ends before the write", "b#2 read 1, slow a#1 confirmed 1", [2]int{1, 1}, ""},

		{"read of an unwritten version", "a#1 stored 1, b#2 read 2", [2]int{1, 1}, phantom},
		{"read of a garbled value", "a#1 stored 1, b#2 read -1", [2]int{1, 1}, phantom},
		{"unwritten version at the end", "a#1 stored 1", [2]int{2, 2}, phantom},
		{"unwritten key at the end", "a#1 discarded 0", [2]int{1, 1}, phantom},
		{"nodes differ in a version", "a#1 stored 1, a#1 unknown 2", [2]int{1, 2}, diverged},
		{"nodes differ in a key", "a#1 unknown 1", [2]int{1, 0}, diverged},
	} {
		t.Run(c.name, func(t *testing.T) {
			final := map[string]state{"x": {}, "y": {}}
			for i, node := range []string{"x", "y"} {
				if c.final[i] != absent {
					final[node]["k"] = c.final[i]
				}
			}
			violations := check(parseHistory(t, c.history), final)
			var got rule
			if len(violations) > 0 {
				got = violations[0].rule
			}
			if got != c.want {
				t.Errorf("history %q, final versions %v: got %s\nwant %q", c.history, c.final, describe(violations), c.want)
			}
		})
	}
}

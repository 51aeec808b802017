package state

import (
	"fmt"
	"testing"
)

// collectEmptied collects the spaces that were emptied by a time, which is stable. The limit on
// spaces is that of the state.
func (f *fixture) collectEmptied(seconds int) {
	for f.st.CollectEmptied(f.st.EmptiedSpaces(at(seconds), f.st.cfg.MaxSpaces), at(seconds)) {
	}
	f.check()
}

func TestEmptiedSpaces(t *testing.T) {
	wantLog := func(f *fixture, want string) { expect(f, "the log", formatLog(f.replica("a")), want) }
	runStories(t, []story{
		{"tombstones and expired values go together", func(f *fixture) {
			f.receive("a1 -job/k", "a2 job/l=x expires=50")
			f.collectEmptied(40)
			wantLog(f, "1,2")
			f.collectEmptied(60)
			f.want("a: V=2 A=2 floor=2; clean")
		}},
		{"a long TTL does not outlast its value", func(f *fixture) {
			f.receive("a1 k=x expires=900", "a2 l=x expires=50", "a3 k=y shortened=50")
			f.st.Detach("map")
			f.collectEmptied(60)
			wantLog(f, "")
		}},
		{"a tombstone stays beside the value that it hides", func(f *fixture) {
			f.receive("a1 job/k=x", "a2 -job/k")
			f.collectEmptied(100)
			wantLog(f, "1,2")
		}},
		{"a delete waits for an absent node, and an ordinary expiry does not", func(f *fixture) {
			f.setAway(1, 0)
			f.receive("a1 -job/k")
			f.st.Detach("map")
			f.receive("a2 k=x expires=50")
			f.collectEmptied(100)
			wantLog(f, "1")
		}},
		{"too many lose the oldest that an absent node may not have seen", func(f *fixture) {
			f.st.RaiseMaxSpaces(2 * maxEmptied)
			f.setAway(1, 0)
			f.receive("a1 -seen/k")
			for i := range maxEmptied {
				f.receive(fmt.Sprintf("a%d -job%d/k time=%d mark=1", i+2, i, min(i+2, 9)))
			}
			expect(f, "the spaces that count", f.st.CountSpaces(), 3) // two are attached

			f.collectEmptied(100)
			expect(f, "forgotten within the limit on spaces", f.st.counts.Forgotten, 0)

			f.st.RaiseMaxSpaces(-2 * maxEmptied)
			f.collectEmptied(100)
			expect(f, "forgotten", f.st.counts.Forgotten, 1)
			expect(f, "the updates of job0", f.st.Space("job0").Updates, 0)
			expect(f, "the spaces that count", f.st.CountSpaces(), 2)
		}},
	})
}

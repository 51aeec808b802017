//go:build long && unix

package e2e

import (
	"fmt"
	"regexp"
	"strings"
	"testing"
)

// The command that the log names restores a lost majority, although no tombstone is waiting.
func TestRetireUnreachable(t *testing.T) {
	t.Parallel()
	args := []string{"-report-interval", reportInterval.String(), "-remove-after", "1s"}
	a := startDaemon(t, "a", args...)
	args = append(args, "-join", a.gossip)
	procs := []*process{a}
	for _, name := range []string{"b", "c", "d", "e", "f"} {
		procs = append(procs, startDaemon(t, name, args...))
	}
	waitForMembers(t, procs)
	want := putKeys(t, procs, "k/", 6)
	waitForConvergence(t, procs)
	live := procs[:2]
	for _, p := range procs[2:] {
		p.kill()
	}
	awaitLog := func(text string) {
		t.Helper()
		eventuallyAll(t, text, live, func(p *process) error {
			if !strings.Contains(p.Stderr.Tail(), text) {
				return fmt.Errorf("%s has not logged it", p.name)
			}
			return nil
		})
	}
	awaitLog("run kv retire -unreachable")
	waitForMembers(t, live)
	if got, want := a.mustRun("retire", "-json", "c", "d"), `{"name":"c"}`+"\n"+`{"name":"d"}`+"\n"; got != want {
		t.Errorf("kv retire -json c d printed %q, want %q", got, want)
	}
	if got, want := a.mustRun("retire", "-unreachable"), "retired \"e\"\nretired \"f\"\n"; got != want {
		t.Errorf("kv retire -unreachable printed %q, want %q", got, want)
	}
	awaitLog("the majority is back")
	if got := a.mustRun("retire", "-unreachable"); got != "" {
		t.Errorf("a second kv retire -unreachable printed %q, want nothing", got)
	}

	// An export carries the keys to a new cluster without the history, as gossip/docs/limits.md says.
	fresh := startDaemon(t, "fresh", "-cluster", "second")
	if _, errs, code := fresh.run(a.mustRun("export"), "import", "-"); code != 0 {
		t.Fatalf("kv import = %d, %q", code, errs)
	}
	if err := fresh.checkKeys("k/", want); err != nil {
		t.Error(err)
	}
	if s := fresh.status(); s.Collection.Retired != 0 || len(s.Vector) != 1 {
		t.Errorf("the new cluster has %d past names and the replicas %v, want none and one", s.Collection.Retired, s.Vector)
	}

	deleteKeys(t, live, want)
	eventuallyAll(t, "collection", live, (*process).checkCollected)
}

// With -exclude-after, the survivor of two daemons resumes collection without an operator, and says so.
func TestExcludeAfter(t *testing.T) {
	t.Parallel()
	args := []string{"-report-interval", reportInterval.String(), "-remove-after", "1s", "-exclude-after", "3s"}
	a := startDaemon(t, "a", args...)
	b := startDaemon(t, "b", append(args, "-join", a.gossip)...)
	procs := []*process{a, b}
	waitForMembers(t, procs)
	keys := putKeys(t, procs, "k/", 2)
	waitForConvergence(t, procs)
	b.kill()
	deleteKeys(t, procs[:1], keys)
	if rest := a.AwaitLine("excluding the missing nodes after -exclude-after"); !strings.Contains(rest, "peers=[b]") {
		t.Errorf("the warning ends with %q, want it to name b", rest)
	}

	// The excluded daemon may return, so its deletes stay in the reserve until it is retired.
	eventuallyAll(t, "the reserve", procs[:1], func(p *process) error {
		if c := p.status().Collection; c.Reserve == nil || c.Reserve.Tombstones != len(keys) {
			return fmt.Errorf("got %+v, want %d tombstones in the reserve", c, len(keys))
		}
		return nil
	})
	if got := a.mustRun("status"); !regexp.MustCompile(`(?m)^deletes kept for +b$`).MatchString(got) {
		t.Errorf("kv status printed %q, want it to name b", got)
	}
	a.mustRun("retire", "b")
	eventuallyAll(t, "collection", procs[:1], (*process).checkCollected)
}

//go:build long || race

package e2e

import (
	"fmt"
	"strings"
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/gossiptest"
)

func TestJoinAndRetireCommands(t *testing.T) {
	t.Parallel()
	a, b := startDaemon(t, "a"), startDaemon(t, "b/1")
	stranger := startDaemon(t, "c", "-cluster", "other")
	a.put("a", "1")
	b.put("b", "2")
	// A daemon gives up on a join after a fixed time, which a loaded machine may exceed.
	gossiptest.Eventually(t, "join", func() error {
		if out, errs, _ := a.run("", "join", stranger.gossip, b.gossip); out != "joined nodes=1\n" {
			return fmt.Errorf("kv join printed %q, %q", out, errs)
		}
		return nil
	})
	eventuallyAll(t, "the keys merge", []*process{a, b}, func(p *process) error { return p.checkKeys("", map[string]string{"a": "1", "b": "2"}) })
	for _, tt := range []struct {
		args []string
		code int
		want string
	}{
		{[]string{"join"}, 2, "want ADDRESS..."},
		{[]string{"join", "7946"}, 2, "is not host:port"},
		{[]string{"join", "http://" + b.http}, 2, "gossip does not use HTTP"},
		{[]string{"join", stranger.gossip}, 1, "returned an error"},
		{[]string{"retire"}, 2, "want NODE or -unreachable"},
		{[]string{"retire", "-unreachable", "a"}, 2, "got both"},
		{[]string{"retire", "a", "absent"}, 1, `stopped at "a", after 0 of 2`},
		{[]string{"retire", ""}, 2, "must not be empty"},
		{[]string{"retire", "absent"}, 1, "no such node"},
		{[]string{"retire", "a"}, 1, "is alive"},
	} {
		if _, errs, code := a.run("", tt.args...); code != tt.code || !strings.Contains(errs, tt.want) {
			t.Errorf("kv %q = %d, %q; want %d and %q", tt.args, code, errs, tt.code, tt.want)
		}
	}
	b.kill()
	gossiptest.Eventually(t, "retire", func() error {
		if out, errs, _ := a.run("", "retire", "-json", b.name); out != `{"name":"b/1"}`+"\n" {
			return fmt.Errorf("kv retire printed %q, %q", out, errs)
		}
		return nil
	})
}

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

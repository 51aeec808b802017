package main

import (
	"strings"
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/debug"
)

func TestExplain(t *testing.T) {
	t.Parallel()
	a := startDaemon(t, "a")
	a.mustRun("put", "k", "v")
	if got := a.mustRun("explain", "k"); !strings.HasPrefix(got, "a shows it, as a wrote it ") || strings.Count(got, "\n") != 1 {
		t.Errorf("a key that is there: %q", got)
	}
	if got := a.mustRun("explain", "k", "b"); got != "no member is called b\n" {
		t.Errorf("a node that is not: %q", got)
	}
	if e := mustRunJSON[debug.Explanation](a, "explain", "-json", "other"); e.Cause != "unwritten" || e.Text == "" {
		t.Errorf("a key that is not there: %+v", e)
	}
	if _, errs, code := a.run("", "explain"); code != exitUsage || !strings.Contains(errs, "want KEY [NODE]") {
		t.Errorf("without a key: %d, %s", code, errs)
	}
}

package swim_test

import (
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/testutil"
)

// A node starts with seeds in the syntax of other programs, and says why they do not resolve.
func TestSeedsInForeignSyntax(t *testing.T) {
	t.Parallel()
	want := map[string]string{
		"dns+a.invalid:7946":        "remove the prefix dns+",
		"dnssrv+_a._tcp.invalid":    "srv://NAME",
		"dnssrvnoa+_a._tcp.invalid": "srv://NAME",
		"provider=aws":              "auto-join",
		`"a.invalid"`:               "without quotes",
	}
	node := start(t, realConfig("node", slices.Collect(maps.Keys(want))...))
	testutil.Eventually(t, "all seeds have failed", func() bool { return len(node.FailedSeeds()) == len(want) })
	for _, f := range node.FailedSeeds() {
		if !strings.Contains(f.Cause, want[f.Seed]) {
			t.Errorf("%s: the cause is %q, want %q in it", f.Seed, f.Cause, want[f.Seed])
		}
	}
}

//go:build long

package docs

import (
	"maps"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/gossiptest"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

func TestConflictOutputMatchesManual(t *testing.T) {
	source, err := os.ReadFile("conflict_test.go")
	must(t, err)
	page, err := os.ReadFile("how-it-works.md")
	must(t, err)

	var output strings.Builder
	_, rest, _ := strings.Cut(string(source), "// Output:")
	comment, _, _ := strings.Cut(rest, "}")
	for line := range strings.Lines(comment) {
		if text, ok := strings.CutPrefix(line, "\t// "); ok {
			output.WriteString(text)
		}
	}

	if output.Len() == 0 || !strings.Contains(string(page), output.String()+"```") {
		t.Errorf("how-it-works.md lacks the output of Example_conflict:\n%s", &output)
	}
}

// This test follows the timeline in how-delete.svg.
func TestDeleteTimeline(t *testing.T) {
	for _, tc := range []struct {
		away      time.Duration
		collected bool
	}{
		{5 * time.Minute, false},
		{15 * time.Minute, true},
	} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cluster := t.Context(), gossiptest.Start(t, "a", "b", "c")
			var a, b, c model.Map[int]
			must(t, cluster.Node("a").Attach("s", &a), cluster.Node("b").Attach("s", &b), cluster.Node("c").Attach("s", &c))
			must(t, a.Set(ctx, "x", 1), a.Set(ctx, "y", 1), a.Set(ctx, "deleted by c", 1))
			cluster.Agree()

			cluster.Partition([]string{"a", "b"}, []string{"c"})
			must(t, c.Set(ctx, "y", 2), c.Set(ctx, "set by c", 2), c.Delete(ctx, "deleted by c"))
			time.Sleep(time.Minute)
			must(t, a.Delete(ctx, "x"), a.Delete(ctx, "y"))
			time.Sleep(tc.away - time.Minute)
			if collected := cluster.Node("a").Status().Oldest.IsZero(); collected != tc.collected {
				t.Errorf("after %v, collected = %t, want %t", tc.away, collected, tc.collected)
			}

			cluster.Heal()
			cluster.Agree()
			got := maps.Collect(c.All())
			want := map[string]int{"set by c": 2}
			if _, isBack := got["y"]; isBack && tc.collected {
				want["y"] = 2 // the page allows either result
			}
			if !maps.Equal(got, want) {
				t.Errorf("after %v, the nodes show %v, want %v", tc.away, got, want)
			}
		})
	}
}

package monitor

import (
	"strings"
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine"
)

// The warning about incarnations begins before the limit, and names the remedy.
func TestWarningAboutIncarnations(t *testing.T) {
	limits := []engine.Limit{{Name: engine.LimitIncarnations, Used: 799_999, Max: 1_000_000}}
	if got := LimitProblems(limits); got != nil {
		t.Errorf("below 80%%: got %q, want no problem", got)
	}

	limits[0].Used++
	if got := LimitProblems(limits); len(got) != 1 || !strings.Contains(got[0], "a new name") {
		t.Errorf("at 80%%: got %q, want one problem with the remedy", got)
	}
}

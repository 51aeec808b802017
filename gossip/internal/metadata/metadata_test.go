package metadata

import (
	"fmt"
	"slices"
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

var everyone = slices.Values([]string{"everyone"})

func TestNotify(t *testing.T) {
	update := func(node, space string) *model.Update {
		return &model.Update{Dot: clock.Dot{Replica: clock.Replica{Node: node}}, Space: space}
	}
	var table Table
	active, stopped := table.Subscribe(), table.Subscribe()
	stopped.Stop()
	table.Notify([]model.Change{{New: update("a", "other")}, {New: update("b", Space)}, {Old: update("c", Space)}})
	if got, want := slices.Sorted(active.Take(everyone)), []string{"b", "c"}; !slices.Equal(got, want) {
		t.Errorf("Take = %q, want %q", got, want)
	}
	if len(active.Ready()) != 1 || len(stopped.Ready()) != 0 {
		t.Errorf("the active and stopped subscriptions have %d and %d signals, want 1 and 0", len(active.Ready()), len(stopped.Ready()))
	}
}

// A subscriber that falls too far behind is told to check every member.
func TestSlowSubscriber(t *testing.T) {
	var table Table
	s := table.Subscribe()
	for i := range 2 * maxChanged {
		table.NotifyMember(fmt.Sprint(i))
	}
	kept, first := len(s.changed), slices.Collect(s.Take(everyone))
	table.NotifyMember("one")
	if got, want := fmt.Sprint(first, slices.Collect(s.Take(everyone))), "[everyone] [one]"; kept > maxChanged || got != want {
		t.Errorf("kept %d names and took %.80s, want at most %d and %s", kept, got, maxChanged, want)
	}
}

//go:build long

package virtual

import (
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/gossiptest"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/memnet"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// pastRemoveAfter is longer than the default Config.RemoveAfter.
const pastRemoveAfter = 11 * time.Minute

// startWithDraft starts the nodes a, b, and c, which all have the text "draft" by the given author.
func startWithDraft(t *testing.T, author string) (*gossiptest.Cluster, map[string]*model.Text) {
	c := gossiptest.Start(t, "a", "b", "c")
	texts := map[string]*model.Text{"a": {}, "b": {}, "c": {}}
	for name, text := range texts {
		fixture.Must(t, c.Node(name).Attach("notes", text))
	}
	fixture.Must(t, texts[author].Insert(t.Context(), "t", 0, "draft"))
	c.Agree()
	return c, texts
}

// A node that has not yet received the last typing of a node that left does not erase it.
func TestTypingSurvivesLeave(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		ctx := t.Context()
		c, texts := startWithDraft(t, "a")
		time.Sleep(5 * time.Second)
		c.Network.SetLink("a", "b", memnet.Faults{MinDelay: 300 * time.Millisecond})
		c.Network.SetLink("c", "b", memnet.Faults{MinDelay: 300 * time.Millisecond})
		fixture.Must(t, texts["a"].Insert(ctx, "t", 5, " final"))
		fixture.Must(t, texts["b"].Remove(ctx, "t", 0, 5))
		fixture.Must(t, c.Node("a").Confirm(ctx, gossip.Majority))
		fixture.Must(t, c.Node("a").Leave(ctx))
		time.Sleep(time.Minute)
		if b, c := texts["b"].Get("t"), texts["c"].Get("t"); b != " final" || c != " final" {
			t.Errorf("b has %q and c has %q, want %q", b, c, " final")
		}
	})
}

// Typing and a concurrent removal both take effect, whichever node is cut off for a long time.
func TestTypingSurvivesLongPartition(t *testing.T) {
	for _, cutOff := range []string{"a", "b"} {
		t.Run(cutOff, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				c, texts := startWithDraft(t, "a")
				c.Partition([]string{cutOff})
				fixture.Must(t, texts["a"].Insert(t.Context(), "t", 5, " final"))
				fixture.Must(t, texts["b"].Remove(t.Context(), "t", 0, 5))
				time.Sleep(pastRemoveAfter)
				c.Heal()
				time.Sleep(2 * time.Minute)
				for name, text := range texts {
					if got := text.Get("t"); got != " final" {
						t.Errorf("%s has %q, want %q", name, got, " final")
					}
				}
			})
		})
	}
}

// A remove that arrives after its run was collected is collected too, even if the author is gone.
func TestLateRemoveIsCollected(t *testing.T) {
	for _, fate := range []string{"stays", "leaves"} {
		t.Run("the author "+fate, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				c, texts := startWithDraft(t, "b")
				c.Partition([]string{"c"})
				fixture.Must(t, texts["c"].Remove(t.Context(), "t", 0, 1))
				fixture.Must(t, texts["a"].Delete(t.Context(), "t"))
				time.Sleep(pastRemoveAfter)
				if fate == "leaves" {
					fixture.Must(t, c.Node("b").Leave(t.Context()))
					time.Sleep(2 * time.Minute)
				}
				c.Heal()
				time.Sleep(pastRemoveAfter)
				for _, name := range []string{"a", "c"} {
					if s := c.Node(name).Status().Spaces[0]; s.Updates > 0 {
						t.Errorf("%s retains %d updates, want none", name, s.Updates)
					}
				}
			})
		})
	}
}

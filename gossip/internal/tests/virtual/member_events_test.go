//go:build long || race

package virtual

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/gossiptest"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
)

// A loop that calls Members after each event ends up current, even if it has read a change that is
// undone before it resumes.
func TestMemberEventsWakeAfterUndoneChange(t *testing.T) {
	setRole := func(role string) func(*testing.T, *gossiptest.Cluster) {
		return func(t *testing.T, c *gossiptest.Cluster) {
			fixture.Must(t, c.Node("c").SetTags(t.Context(), map[string]string{"role": role}))
		}
	}
	cutOff := func(_ *testing.T, c *gossiptest.Cluster) { c.Partition([]string{"a", "b"}, []string{"c"}) }
	heal := func(_ *testing.T, c *gossiptest.Cluster) { c.Heal() }
	for name, tt := range map[string]struct {
		do, undo func(*testing.T, *gossiptest.Cluster)
	}{"tags": {setRole("none"), setRole("web")}, "failure": {cutOff, heal}} {
		bubble.Test(t, func(t *testing.T) {
			c := gossiptest.Start(t, "a", "b", "c")
			a := c.Node("a")
			read := func() (s string) {
				for _, m := range a.Members() {
					s += fmt.Sprint(m.Name, m.State, m.Tags)
				}
				return s
			}
			setRole("web")(t, c)
			time.Sleep(time.Minute)

			ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
			defer cancel()
			events := 0
			var got string
			for range a.MemberEvents(ctx) {
				events++
				if events != 3 { // the last of the initial events
					got = read()
					continue
				}
				tt.do(t, c)
				time.Sleep(30 * time.Second)
				got = read()
				tt.undo(t, c)
				time.Sleep(time.Minute)
				synctest.Wait()
				if got == read() {
					t.Fatalf("%s: the members were %s all along", name, got)
				}
			}
			if want := read(); got != want || events != 4 {
				t.Errorf("%s: the loop has %s after %d events, want %s after 4", name, got, events, want)
			}
		})
	}
}

// Writes of the same metadata are not changes. Otherwise, slow loops that publish their metadata
// after each event would keep each other busy forever.
func TestMemberEventsIgnoreUnchangedMetadata(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := gossiptest.Start(t, "a", "b")
		publish := func() {
			fixture.Must(t, c.Node("a").SetMetadata(t.Context(), []byte("web")))
			fixture.Must(t, c.Node("b").SetMetadata(t.Context(), []byte("db")))
			c.Agree()
		}
		publish()

		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		events := 0
		for e := range c.Node("a").MemberEvents(ctx) {
			events++
			if events > 2 {
				t.Fatalf("got another event for %s, whose metadata is still %q", e.Name, e.Metadata)
			}
			publish()
		}
	})
}

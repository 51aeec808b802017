//go:build long || race

package scenarios

import (
	"errors"
	"fmt"
	"slices"
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/debug"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/gossiptest"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/group"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/testutil"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

func TestGroupCrowds(t *testing.T) {
	testutil.SkipIfShort(t)
	bubble.Test(t, func(t *testing.T) {
		// Running this many groups would be slow, so the test only lists them as stored.
		c := nodeCluster(t, "a")
		var directory model.Map[map[string]bool]
		must(t, c.Node("a").Attach(group.Space, &directory))
		for i := range nodeItems() {
			must(t, directory.Set(t.Context(), nodeKey(i)+"\x00a", map[string]bool{"s": true}))
		}
		b := c.Join("b")
		host, err := group.Open(t.Context(), b, "")
		must(t, err)
		page := debug.Handler(b)
		settle()

		for name, call := range map[string]func(int) error{
			"Members": func(i int) error {
				if got := host.Members(nodeKey(i)); len(got) != 1 {
					return fmt.Errorf("got %v, want one member", got)
				}
				return nil
			},
			"Join": func(int) error {
				_, err := host.Join(t.Context(), "same", group.Config{})
				if errors.Is(err, group.ErrJoined) {
					return nil
				}
				return err
			},
			"/groups?prefix": func(i int) error { return debugWant(page, "/groups?prefix="+nodeKey(i), nodeKey(i)) },
			"/groups?limit":  func(int) error { return debugWant(page, "/groups?limit=1", `"more":true`) },
		} {
			one := nodeCrowd(t, c, name, 1, call)
			all := nodeCrowd(t, c, name, nodeCallers, call)
			if limit := one.allocated + nodeCallers*64<<10; all.allocated > limit {
				t.Errorf("%s: the crowd allocated %d bytes, want at most %d", name, all.allocated, limit)
			}
		}

		// How many of these calls overlap depends on the scheduler, so their cost is only logged.
		for _, callers := range []int{1, nodeCallers} {
			nodeCrowd(t, c, "Groups", callers, func(int) error {
				if got, want := len(host.Groups()), nodeItems()+1; got != want {
					return fmt.Errorf("got %d groups, want %d", got, want)
				}
				return nil
			})
		}
	})
}

// Each caller sees the group that it has joined, and may modify its list.
func TestSharedGroupNamesAreCurrent(t *testing.T) {
	c := gossiptest.Start(t, "a")
	host, err := group.Open(t.Context(), c.Node("a"), "")
	must(t, err)

	nodeCrowd(t, c, "Groups", 20, func(i int) error {
		if _, err := host.Join(t.Context(), nodeKey(i), group.Config{}); err != nil {
			return err
		}
		for range 50 {
			names := host.Groups()
			if !slices.Contains(names, nodeKey(i)) {
				return fmt.Errorf("got %q, want %q among them", names, nodeKey(i))
			}
			clear(names)
		}
		return nil
	})
}

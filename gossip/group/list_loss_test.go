//go:build long || race

package group_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/group"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// A node that is cut off reports the program's data, but not the entries of the list of groups.
func TestLeaveDoesNotCountList(t *testing.T) {
	for name, tc := range map[string]struct {
		cfg            group.Config
		noHost, hasKey bool
		want           string
	}{
		"presence only":     {want: "<nil>"},
		"no host":           {noHost: true, want: "<nil>"},
		"key of the parent": {hasKey: true, want: ": 1 keys"},
		"stored":            {cfg: stored, want: "which nodes store its groups"},
		"stored, no host":   {cfg: stored, noHost: true, want: "which nodes store its groups"},
	} {
		t.Run(name, func(t *testing.T) {
			inCluster(t, func(t *testing.T, c *cluster) {
				join := func(node string) *host {
					h := c.start(node)
					g, err := h.Join(t.Context(), "g", tc.cfg)
					fixture.Must(t, err)
					var p model.Presence[string]
					fixture.Must(t, g.Attach("p", &p))
					fixture.Must(t, p.Set(t.Context(), "v"))
					return h
				}
				b := join("b")
				var a *gossip.Node
				if tc.noHost {
					a = fixture.StartBare(t, c.net, "a").Node
				} else {
					a = join("a").node
				}
				if tc.hasKey {
					var m model.Map[string]
					fixture.Must(t, a.Attach("m", &m))
					fixture.Must(t, m.Set(t.Context(), "k", "v"))
				}
				time.Sleep(time.Minute)

				b.crash()
				time.Sleep(time.Minute)
				if err := a.Leave(t.Context()); !strings.Contains(fmt.Sprint(err), tc.want) {
					t.Errorf("Leave returns %v, want %q", err, tc.want)
				}
			})
		})
	}
}

// The last node may discard the list of groups, unless it names a stored copy.
func TestDecommissionOfLastNodeWithList(t *testing.T) {
	for name, tc := range map[string]struct {
		cfg  group.Config
		keys int
		want string
	}{
		"empty group":  {want: "<nil>"},
		"key in group": {keys: 1, want: `group "g"`},
		"stored":       {cfg: stored, want: "the list of stored groups"},
	} {
		t.Run(name, func(t *testing.T) {
			inCluster(t, func(t *testing.T, c *cluster) {
				a := c.start("a")
				a.sync("g", tc.cfg).fill("k", tc.keys)
				a.awaitMembers("g", "a+*")
				wantText(t, "Decommission", a.node.Decommission(within(t, time.Minute)), tc.want)
			})
		})
	}
}

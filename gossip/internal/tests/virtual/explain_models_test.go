//go:build long || race

package virtual

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/memnet"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

func wantExplanation(t *testing.T, asker *fixture.Node, space, key, node string, cause gossip.Cause, text string) {
	t.Helper()
	e, err := asker.Explain(t.Context(), space, key, node)
	if err != nil || e.Cause != cause || !strings.Contains(e.Text, text) {
		t.Errorf("%s: Explain(%q, %q, %q) = %s, %v: %s\nwant %s and %q", asker.Name, space, key, node, e.Cause, err, e, cause, text)
	}
}

// A explainedNode is a node with both kinds of presence.
type explainedNode struct {
	*fixture.Node
	one  model.Presence[string]
	many model.PresenceMap[string]
}

func startExplained(t *testing.T, net *memnet.Network, name string) *explainedNode {
	r := &explainedNode{Node: fixture.StartBare(t, net, name)}
	fixture.Must(t, r.Attach("one", &r.one))
	fixture.Must(t, r.Attach("many", &r.many))
	return r
}

func (r *explainedNode) register(t *testing.T) {
	fixture.Must(t, r.one.Set(t.Context(), "v"))
	fixture.Must(t, r.many.Set(t.Context(), "k", "v"))
}

// Each case does something after b has registered. Then a and a relay explain what a shows.
func TestExplainPresence(t *testing.T) {
	type cluster struct {
		t    *testing.T
		net  *memnet.Network
		a, b *explainedNode
	}
	crash := func(c cluster) {
		c.net.Crash("b")
		time.Sleep(time.Minute)
	}
	// A failed member delays collection. Without one, a tombstone can be collected within two
	// seconds, and nothing is left to explain.
	holdCollection := func(c cluster) {
		fixture.StartBare(c.t, c.net, "witness")
		time.Sleep(5 * time.Second)
		c.net.Crash("witness")
		time.Sleep(5 * time.Second)
	}
	for _, tt := range []struct {
		name  string
		do    func(c cluster)
		cause gossip.Cause
		text  string
	}{
		{"shown", func(cluster) {}, gossip.CauseShown, "a shows it, as b wrote it"},
		{"failed", crash, gossip.CauseHidden, "considers b to have failed"},
		{"earlier process", func(c cluster) {
			crash(c)
			fixture.StartBare(c.t, c.net, "b")
		}, gossip.CauseHidden, "earlier process"},
		{"registered again", func(c cluster) {
			crash(c)
			startExplained(c.t, c.net, "b").register(c.t)
		}, gossip.CauseShown, "a shows it"},
		{"left", func(c cluster) {
			holdCollection(c)
			fixture.Must(c.t, c.b.Leave(c.t.Context()))
		}, gossip.CauseDeleted, "a freed the value of b"},
		{"deleted", func(c cluster) {
			holdCollection(c)
			fixture.Must(c.t, c.b.one.Delete(c.t.Context()))
			fixture.Must(c.t, c.b.many.Delete(c.t.Context(), "k"))
		}, gossip.CauseDeleted, "b deleted its value"},
		{"undecodable", func(c cluster) {
			fixture.Must(c.t, c.a.Detach("one"))
			fixture.Must(c.t, c.a.Detach("many"))
			fixture.Must(c.t, c.a.Attach("one", new(model.Presence[int])))
			fixture.Must(c.t, c.a.Attach("many", new(model.PresenceMap[int])))
		}, gossip.CauseConflict, "cannot decode"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				net := memnet.New(memnet.Config{})
				c := cluster{t, net, startExplained(t, net, "a"), startExplained(t, net, "b")}
				relay := fixture.StartBare(t, net, "relay")
				c.b.register(t)
				time.Sleep(5 * time.Second)
				wantExplanation(t, relay, "one", "b", "relay", gossip.CauseDetached, "only relays")
				wantExplanation(t, c.a.Node, "many", "k", "relay", gossip.CauseDetached, "only relays")
				tt.do(c)
				time.Sleep(2 * time.Second)
				for _, asker := range []*fixture.Node{c.a.Node, relay} {
					wantExplanation(t, asker, "one", "b", "a", tt.cause, tt.text)
					wantExplanation(t, asker, "many", "k", "a", tt.cause, tt.text)
					wantExplanation(t, asker, "one", "a", "a", gossip.CauseUnwritten, "")
					wantExplanation(t, asker, "many", "k@a", "a", gossip.CauseUnwritten, "")
				}
			})
		})
	}
}

func TestExplainKeyOfManyOwners(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		net := memnet.New(memnet.Config{})
		a := startExplained(t, net, "a").Node
		for i := range 6 {
			startExplained(t, net, fmt.Sprint("n", i)).register(t)
		}
		time.Sleep(5 * time.Second)
		net.Crash("n5")
		time.Sleep(time.Minute)
		wantExplanation(t, a, "many", "k", "n0", gossip.CauseShown, "n0 hides the value that n5 wrote")
		wantExplanation(t, a, "many", "k", "n0", gossip.CauseShown, `"k@NODE"`)
		wantExplanation(t, a, "many", "k@n5", "n0", gossip.CauseHidden, "failed")
		wantExplanation(t, a, "many", "k@n4", "n0", gossip.CauseShown, "as n4 wrote it")
	})
}

type (
	customFinder struct{ model.Map[string] }
	customKeyed  struct{ model.Register[string] }
)

func (*customFinder) Type() string { return "custom finder" }
func (*customKeyed) Type() string  { return "custom keyed" }

func TestExplainCustomModels(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		a := fixture.StartAlone(t, "a")
		var finder customFinder
		var keyed, keyless customKeyed
		fixture.Must(t, a.Attach("finder", &finder))
		fixture.Must(t, a.Attach("keyed", &keyed))
		fixture.Must(t, a.Attach("keyless", &keyless))
		fixture.Must(t, finder.Set(t.Context(), "k", "v"))
		fixture.Must(t, keyed.Set(t.Context(), "k", "v"))
		fixture.Must(t, keyless.Set(t.Context(), "", "v"))
		for _, space := range []string{"finder", "keyed"} {
			wantExplanation(t, a, space, "k", "a", gossip.CauseShown, "")
			wantExplanation(t, a, space, "other", "a", gossip.CauseUnwritten, "")
		}
		if e, err := a.Explain(t.Context(), "keyless", "k", "a"); err == nil {
			t.Errorf("Explain without keys = %v, want an error", e)
		}
	})
}

//go:build long

package virtual

import (
	"fmt"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/memnet"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// contextProbe is a Register that records the longest context that it has applied.
type contextProbe struct {
	model.Register[int]
	longest int
}

func (p *contextProbe) Apply(u *model.Update) model.Effect {
	p.longest = max(p.longest, u.Context.Len())
	return p.Register.Apply(u)
}

// The context of a register that is never idle does not grow with the restarts of its writer.
func TestBusyRegisterStaysSmall(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		net, probe := memnet.New(memnet.Config{}), new(contextProbe)
		a := fixture.StartBare(t, net, "a")
		fixture.Must(t, a.Attach("r", probe))
		const restarts = 25
		for i := range restarts {
			b, m := fixture.StartBare(t, net, "b"), new(model.Register[int])
			fixture.Must(t, b.Attach("r", m))
			fixture.Must(t, b.Synced(t.Context()))
			for range 8 {
				fixture.Must(t, m.Set(t.Context(), "leader", i))
				time.Sleep(5 * time.Second)
			}
			fixture.Must(t, b.Leave(t.Context()))
		}
		values := probe.Values("leader")
		fixture.Must(t, a.Close())
		if probe.longest > 10 || len(values) != 1 || values[0].Value != restarts-1 {
			t.Errorf("contexts of up to %d entries and values %v, want at most 10 entries and only %d", probe.longest, values, restarts-1)
		}
	})
}

// The values and events of departed nodes are deleted even if no node runs for RemoveAfter.
func TestShortLivedNodesCleanUp(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		net := memnet.New(memnet.Config{DetectAfter: testDetect})
		var nodes []*fixture.Node
		var logs []*model.Log[int]
		for i := range 20 {
			if i >= 3 {
				fixture.Must(t, nodes[i-3].Close())
			}
			n, _ := startRole(t, net, fmt.Sprintf("pod-%02d", i), "web")
			nodes, logs = append(nodes, n), append(logs, new(model.Log[int]))
			fixture.Must(t, n.Attach("log", logs[i]))
			fixture.Must(t, logs[i].Append(t.Context(), i))
			time.Sleep(testRemoveAfter / 4)
			for _, log := range logs[max(i-2, 0):] {
				fixture.Must(t, log.Truncate(t.Context(), 1))
			}
		}
		for _, space := range []string{"roles", "log"} {
			if values, _ := retained(nodes[len(nodes)-1], space); values > 8 {
				t.Errorf("%s holds %d values after %d nodes, want at most 8", space, values, len(nodes))
			}
		}
	})
}

// Nodes that restart without a member that they remember do not take it for removed.
func TestRestartedNodesKeepDataOfMissingMember(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		net := memnet.New(memnet.Config{DetectAfter: testDetect})
		dirs := map[string]string{"a": t.TempDir(), "b": t.TempDir(), "c": t.TempDir()}
		start := func(name string) (*fixture.Node, *model.Log[string]) {
			n := fixture.StartBare(t, net, name, fixture.Dir(dirs[name]), func(c *gossip.Config) { c.RemoveAfter = testRemoveAfter })
			log := new(model.Log[string])
			fixture.Must(t, n.Attach("log", log))
			return n, log
		}
		a, _ := start("a")
		b, _ := start("b")
		c, log := start("c")
		fixture.Must(t, log.Append(t.Context(), "x"))
		time.Sleep(2 * testRemoveAfter)
		for _, n := range []*fixture.Node{a, b, c} {
			fixture.Must(t, n.Close())
		}
		a, log = start("a")
		start("b")
		fixture.Must(t, a.Synced(t.Context()))
		fixture.Must(t, log.Truncate(t.Context(), 0))
		if log.Len() != 1 {
			t.Errorf("the log has %d events, want the one of the missing member", log.Len())
		}
	})
}

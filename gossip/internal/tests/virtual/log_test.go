//go:build long || race

package virtual

import (
	"slices"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/memnet"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

func eventValues(m *model.Log[string]) (all []string) {
	for e := range m.All() {
		all = append(all, e.Value)
	}
	return all
}

// Two clusters that each have a node named a keep all events that neither has truncated.
func TestLogsOfNamesakesMeet(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		ctx, net := t.Context(), memnet.New(memnet.Config{DetectAfter: testDetect})
		start := func(name string) (*fixture.Node, *model.Log[string]) {
			n, log := fixture.StartBare(t, net, name), new(model.Log[string])
			fixture.Must(t, n.Attach("log", log))
			return n, log
		}
		first, log := start("a")
		b, onB := start("b")
		fixture.Must(t, log.Append(ctx, "first"))
		fixture.Eventually(t, time.Minute, "b has the event", func() bool { return onB.Len() == 1 })
		fixture.Must(t, first.Close())
		time.Sleep(5 * time.Second)

		net.Partition([]string{"b"})
		a, onA := start("a")
		c, onC := start("c")
		fixture.Must(t, onA.Append(ctx, "truncated", "second"))
		time.Sleep(5 * time.Second)
		fixture.Must(t, onA.Truncate(ctx, 1))
		net.Heal()
		time.Sleep(2 * time.Minute)

		for n, log := range map[*fixture.Node]*model.Log[string]{a: onA, b: onB, c: onC} {
			if got := eventValues(log); !slices.Equal(got, []string{"first", "second"}) {
				t.Errorf("%s: events = %q, want first and second", n.Name, got)
			}
			if _, tombstones := retained(n, "log"); !n.Status().Clean || tombstones > 0 {
				t.Errorf("%s is clean: %t, with %d tombstones; want true and 0", n.Name, n.Status().Clean, tombstones)
			}
		}
	})
}

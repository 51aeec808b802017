package virtual

import (
	"encoding/binary"
	"slices"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/memnet"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// cutoffLog is a log that reads only the cutoff of a truncation, as releases up to 627c2be do.
type cutoffLog struct {
	log       model.Log[string]
	originals map[clock.Dot]*model.Update
}

func onlyCutoff(u *model.Update) *model.Update {
	if !u.IsTombstone() {
		return u
	}
	c, end := u.Clone(), 0
	for range 3 {
		_, n := binary.Uvarint(c.Value[end:])
		end += n
	}
	c.Value = c.Value[:end]
	return c
}

func (m *cutoffLog) Bind(h model.Host) error { return m.log.Bind(h) }

func (m *cutoffLog) Discard(u *model.Update) { m.log.Discard(u) }

func (m *cutoffLog) Supersedes(a, b *model.Update) bool {
	return m.log.Supersedes(onlyCutoff(a), onlyCutoff(b))
}

func (m *cutoffLog) Apply(u *model.Update) model.Effect {
	m.originals[u.Dot] = u
	effect := m.log.Apply(onlyCutoff(u))
	for i, old := range effect.Superseded {
		effect.Superseded[i] = m.originals[old.Dot]
	}
	return effect
}

func eventValues(m *model.Log[string]) (all []string) {
	for e := range m.All() {
		all = append(all, e.Value)
	}
	return all
}

// Two clusters that each have a node named a keep all events that neither has truncated. If one node
// reads truncations as an earlier release does, all nodes still converge.
func TestLogsOfNamesakesMeet(t *testing.T) {
	for _, mixed := range []bool{false, true} {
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
			c, old := fixture.StartBare(t, net, "c"), &cutoffLog{originals: map[clock.Dot]*model.Update{}}
			if onC := model.Handle(&old.log); mixed {
				fixture.Must(t, c.Attach("log", old))
			} else {
				fixture.Must(t, c.Attach("log", onC))
			}
			fixture.Must(t, onA.Append(ctx, "truncated", "second"))
			time.Sleep(5 * time.Second)
			fixture.Must(t, onA.Truncate(ctx, 1))
			net.Heal()
			time.Sleep(2 * time.Minute)

			got := eventValues(onA)
			if !slices.Equal(got, []string{"first", "second"}) && (!mixed || !slices.Equal(got, []string{"second"})) {
				t.Errorf("mixed %t: events = %q, want first and second", mixed, got)
			}
			if !slices.Equal(eventValues(onB), got) || !slices.Equal(eventValues(&old.log), got) {
				t.Errorf("mixed %t: events = %q, %q, and %q, want them equal", mixed, got, eventValues(onB), eventValues(&old.log))
			}
			for _, n := range []*fixture.Node{a, b, c} {
				if _, tombstones := retained(n, "log"); !n.Status().Clean || tombstones > 0 {
					t.Errorf("mixed %t: %s is clean: %t, with %d tombstones; want true and 0", mixed, n.Name, n.Status().Clean, tombstones)
				}
			}
		})
	}
}

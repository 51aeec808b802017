//go:build long

package virtual

import (
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/gossiptest"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/memnet"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// A minority of any size deletes nothing that belongs to the others, even when it returns and reaches
// only some of them at first. The majority still cleans up after the minority.
func TestMinorityNeverCleansUp(t *testing.T) {
	t.Parallel()
	names := []string{"a", "b", "c", "d", "e"}
	for size := 1; size <= 2; size++ {
		bubble.Test(t, func(t *testing.T) {
			const removeAfter = time.Minute
			c, ctx := gossiptest.Start(t), t.Context()
			logs, presences := make([]model.Log[string], len(names)), make([]model.Presence[string], len(names))
			services := make([]model.PresenceMap[string], len(names))
			for i, name := range names {
				n := c.JoinWith(gossip.Config{Name: name, RemoveAfter: removeAfter})
				fixture.Must(t, errors.Join(n.Attach("log", &logs[i]), n.Attach("presence", &presences[i]), n.SetReady(ctx, true)))
				fixture.Must(t, errors.Join(logs[i].Append(ctx, name), presences[i].Set(ctx, name)))
				fixture.Must(t, n.Attach("services", &services[i]))
				fixture.Must(t, services[i].Set(ctx, "web", name))
			}
			c.Agree()
			fixture.Must(t, logs[0].TruncateBefore(ctx, time.Now().Add(time.Second))) // its own event
			c.Agree()
			version := func() clock.Version { s := c.Node("a").Status(); return s.Vector.Version(s.Self) }
			before := version()

			c.Partition(names[:size])
			for range 5 * removeAfter / time.Second {
				time.Sleep(time.Second)
				fixture.Must(t, logs[0].TruncateBefore(ctx, time.Now()))
			}
			if got := version() - before; got != 0 {
				t.Errorf("a minority of %d wrote %d updates, want none", size, got)
			}

			fixture.Must(t, logs[size].TruncateBefore(ctx, time.Now()))
			versionOfE := func() clock.Version { s := c.Node("e").Status(); return s.Vector.Version(s.Self) }
			beforeOfE := versionOfE()
			c.Partition([]string{"e"})
			for range 40 { // long enough to exclude e, but shorter than removeAfter
				time.Sleep(time.Second)
				fixture.Must(t, logs[0].TruncateBefore(ctx, time.Now()))
			}
			c.Heal()
			c.Agree()
			time.Sleep(time.Second)
			if got := versionOfE() - beforeOfE; got != 0 {
				t.Errorf("with a minority of %d, e wrote %d updates to restore its presence or readiness, want none", size, got)
			}
			var got []string
			for e := range logs[0].All() {
				got = append(got, e.Value)
			}
			if slices.Sort(got); !slices.Equal(got, names[size+1:]) {
				t.Errorf("with a minority of %d, the events of %q remain, want %q", size, got, names[size+1:])
			}
		})
	}
}

// hidingTransport leaves one member out of its list.
type hidingTransport struct {
	transport.Transport
	hidden string
}

func (t hidingTransport) Members() ([]transport.Member, <-chan struct{}) {
	all, changed := t.Transport.Members()
	return slices.DeleteFunc(all, func(m transport.Member) bool { return m.Name == t.hidden }), changed
}

// A node with a majority does not clean up after a member that only its own list lacks.
func TestUnlistedMemberKeepsItsEvents(t *testing.T) {
	t.Parallel()
	bubble.Test(t, func(t *testing.T) {
		net, ctx := memnet.New(memnet.Config{}), t.Context()
		a := fixture.Start(t, net, "a", func(c *gossip.Config) { c.Transport, c.RemoveAfter = hidingTransport{c.Transport, "c"}, 2*time.Minute })
		fixture.Start(t, net, "b")
		c := fixture.Start(t, net, "c")
		var ofA, ofC model.Log[string]
		fixture.Must(t, errors.Join(a.Attach("log", &ofA), c.Attach("log", &ofC), ofC.Append(ctx, "event")))
		for _, reporting := range []bool{false, true} {
			for range 20 {
				if time.Sleep(10 * time.Second); reporting {
					c.Delete(t, "k") // members report while there are tombstones
				}
				if err := ofA.TruncateBefore(ctx, time.Now().Add(-3*time.Minute)); err != nil || ofA.Len() != 1 {
					t.Fatalf("with reports: %t: TruncateBefore = %v and leaves %d events, want nil and 1", reporting, err, ofA.Len())
				}
			}
		}
	})
}

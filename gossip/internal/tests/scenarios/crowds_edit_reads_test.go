//go:build long || race

package scenarios

import (
	"errors"
	"fmt"
	"runtime"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/memnet"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// A node calls MayWrite before it applies each update, so the rule can read the map in mid-edit.
func TestGetSeesNoPartOfEdit(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		describe := func(m *model.Map[string]) (s string) {
			for _, key := range []string{"overwritten", "deleted", "recreated", "new/0", "new/69"} {
				e, _, _ := m.Lookup(key)
				s += e.Value + "@" + e.Replica.Node + " "
			}
			return s
		}
		const before, after = "1@b 1@b @ @ @ ", "2@a @ 2@a 2@a 2@a "

		var isEditing atomic.Bool
		var checks atomic.Int32
		net := memnet.New(memnet.Config{})
		start := func(name string) (n *fixture.Node) {
			return fixture.Start(t, net, name, func(c *gossip.Config) {
				c.MayWrite = func(_, space string, _ time.Time) bool {
					if isEditing.Load() && space == "s" {
						checks.Add(1)
						if got := describe(&n.Map); got != before && got != after {
							t.Errorf("%s shows %q, want %q or %q", name, got, before, after)
						}
					}
					return true
				}
			})
		}
		a := start("a")
		b := start("b")
		b.Delete(t, "recreated")
		b.Set(t, "overwritten", "1")
		b.Set(t, "deleted", "1")
		fixture.Eventually(t, time.Minute, "a has the first values", a.Has("deleted", "1"))

		isEditing.Store(true)
		fixture.Must(t, a.Map.Edit(t.Context(), func(e *model.MapEdit[string]) error {
			e.Delete("deleted")
			err := errors.Join(e.Set("overwritten", "2"), e.Set("recreated", "2"))
			for i := range 70 {
				err = errors.Join(err, e.Set(fmt.Sprint("new/", i), "2"))
			}
			return err
		}))
		if got := describe(&a.Map); got != after {
			t.Errorf("after Edit, a shows %q, want %q", got, after)
		}
		fixture.Eventually(t, time.Minute, "b shows the edit", func() bool { return describe(&b.Map) == after })
		if checks.Load() < 2*73 {
			t.Errorf("the rule ran %d times, want at least once for each key on each node", checks.Load())
		}
	})
}

// Each edit sets all keys to the next number, so a reader must never see the number fall.
func TestGetBesideEdits(t *testing.T) {
	const keys = 12
	net := memnet.New(memnet.Config{})
	nodes := []*fixture.Node{fixture.Start(t, net, "a"), fixture.Start(t, net, "b")}

	var stop atomic.Bool
	var readers sync.WaitGroup
	defer readers.Wait()
	defer stop.Store(true)
	for _, n := range nodes {
		readers.Go(func() {
			latest := 0
			for i := 0; !stop.Load(); i++ {
				e, ok, _ := n.Map.Lookup(strconv.Itoa(i % keys))
				number, _ := strconv.Atoi(e.Value)
				if number < latest || (ok && e.Replica.Node != nodes[number%2].Name) {
					t.Errorf("after edit %d, %s shows edit %d by %q", latest, n.Name, number, e.Replica.Node)
					return
				}
				latest = number
				if i%1000 == 0 {
					runtime.Gosched()
				}
			}
		})
	}

	// The writers alternate, so that each edit replaces the last updates of the other one.
	for number := 1; number <= fixture.Size(50, 5000); number++ {
		writer := nodes[number%2]
		fixture.Must(t, writer.Map.Edit(t.Context(), func(e *model.MapEdit[string]) (err error) {
			for i := range keys {
				err = errors.Join(err, e.Set(strconv.Itoa(i), strconv.Itoa(number)))
			}
			return err
		}))
		fixture.Must(t, nodes[1-number%2].Await(t.Context(), writer.Token()))
	}
}

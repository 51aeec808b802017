//go:build long || race

package virtual

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/memnet"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

func hasSpaces(count int) func(*fixture.Node) bool {
	return func(n *fixture.Node) bool { return len(n.Status().Spaces) == count }
}

// Only the spaces that have a model or an update count toward the limit.
func TestUnusedSpacesDoNotCount(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		a := fixture.StartAlone(t, "a", fixture.Dir(dir), neverSync)
		a.Set(t, "k", "v")
		for i := range 2100 {
			name := fmt.Sprint("job-", i)
			fixture.Must(t, errors.Join(a.Attach(name, new(model.Map[string])), a.Detach(name)))
		}
		if !hasSpaces(1)(a) {
			t.Errorf("the node has %d spaces, want 1", len(a.Status().Spaces))
		}
		fixture.Must(t, a.Close())

		a = fixture.StartAlone(t, "a", fixture.Dir(dir), neverSync)
		if !hasSpaces(1)(a) || !a.Has("k", "v")() {
			t.Errorf("after a restart, the node has %d spaces and %d keys; want one of each", len(a.Status().Spaces), a.Map.Len())
		}
	})
}

// The files drop the names of forgotten spaces, which would take memory when they are loaded.
func TestForgottenSpacesLeaveTheFiles(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		a := fixture.StartAlone(t, "a", fixture.Dir(t.TempDir()), neverSync)
		before := a.Status().Store.Snapshots
		for i := range 600 {
			name := fmt.Sprint("job-", i)
			fixture.Must(t, errors.Join(a.Attach(name, new(model.Map[string])), a.Detach(name)))
			time.Sleep(100 * time.Millisecond)
		}
		if after := a.Status().Store.Snapshots; after != before+1 {
			t.Errorf("the node wrote %d snapshots, want 1", after-before)
		}
	})
}

// Writers and relays forget a space once its deletes are collected. They still delete its values on
// a node that has missed the deletes, and the name can be used again.
func TestForgottenSpaceKeepsItsDeletes(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		net := memnet.New(memnet.Config{})
		opts := []fixture.Option{collectSoon, fixture.NoReserve}
		a, r := fixture.Start(t, net, "a", opts...), fixture.StartBare(t, net, "r", opts...)
		away := fixture.Start(t, net, "away", opts...)
		a.Set(t, "k", "v")
		fixture.Eventually(t, time.Minute, "the value has spread", away.Has("k", "v"))
		net.Partition([]string{"away"})
		a.Delete(t, "k")
		fixture.Eventually(t, time.Hour, "the delete is collected", func() bool { return a.Status().Spaces[0].Updates == 0 })
		fixture.Must(t, a.Detach("s"))
		fixture.Eventually(t, time.Hour, "the space is forgotten", fixture.All([]*fixture.Node{a, r}, hasSpaces(0)))

		net.Heal()
		fixture.Eventually(t, time.Hour, "the value is deleted", fixture.HaveLen(0, away))
		fixture.Must(t, r.Attach("s", &r.Map))
		wantWorking(t, r, away)
		if !r.Has("k", "")() {
			t.Error("the deleted key is back")
		}
		fixture.CheckInvariants(t, a, r, away)
	})
}

// Nodes collect a detached space without a model, once no absent node needs its deletes.
func TestEmptiedSpaceIsFreed(t *testing.T) {
	for name, empty := range map[string]func(t *testing.T, n *fixture.Node){
		"delete": func(t *testing.T, n *fixture.Node) { n.Delete(t, "job") },
		"expiry": func(t *testing.T, n *fixture.Node) {
			fixture.Must(t, n.Map.SetTTL(t.Context(), "job", "done", time.Minute))
		},
	} {
		t.Run(name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				c := newJobCluster(t, "abc")
				a, b := c.nodes["a"], c.nodes["b"]
				fixture.Must(t, b.Detach("s"))
				c.crash("c")
				empty(t, a)
				fixture.Must(t, a.Detach("s"))
				time.Sleep(2 * pastRemoval)
				fixture.Eventually(t, 0, "the space is kept for c", fixture.All([]*fixture.Node{a, b}, hasSpaces(1)))

				fixture.Must(t, a.Retire(t.Context(), "c"))
				fixture.Eventually(t, pastRemoval, "the space is freed", fixture.All([]*fixture.Node{a, b}, hasSpaces(0)))
				fixture.CheckInvariants(t, a, b)
			})
		})
	}
}

// A node can restart although its peers have given it more spaces than it may attach.
func TestRestartBeyondSpaceLimit(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		net, dir := memnet.New(memnet.Config{}), t.TempDir()
		writers := []*fixture.Node{fixture.StartBare(t, net, "a"), fixture.StartBare(t, net, "b")}
		r := fixture.StartBare(t, net, "r", fixture.Dir(dir), neverSync)
		time.Sleep(time.Minute)
		net.Partition([]string{"a"}, []string{"b"})
		const each = 510
		for _, n := range writers {
			for i := range each {
				var m model.Map[int]
				fixture.Must(t, n.Attach(fmt.Sprint(n.Name, i), &m))
				fixture.Must(t, m.Set(t.Context(), "k", i))
			}
		}
		net.Heal()
		fixture.Eventually(t, time.Hour, "r has all spaces", fixture.All([]*fixture.Node{r}, hasSpaces(2*each)))

		fixture.Must(t, r.Close())
		fixture.StartBare(t, net, "r", fixture.Dir(dir), neverSync)
	})
}

//go:build long || race

package virtual

import (
	"context"
	"net"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/memnet"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// startSite starts a cluster of tagged registrants, and returns its last two.
func startSite(t *testing.T, names ...string) (network *memnet.Network, reader, owner *registrant) {
	t.Helper()
	network = memnet.New(memnet.Config{DetectAfter: testDetect, Faults: memnet.Faults{MinDelay: 20 * time.Millisecond}})
	tagged := func(c *gossip.Config) { c.Tags = map[string]string{"role": "web"} }
	for _, name := range names {
		reader = owner
		owner = startRegistrant(t, network, name, tagged).attach(gossip.SpaceConfig{})
	}
	owner.set("1", "k", "deleted")
	time.Sleep(settleTime)
	return network, reader, owner
}

// neverLoses fails the test if r reports that a value of owner is gone while f runs.
func (r *registrant) neverLoses(owner string, f func()) {
	ctx, cancel := context.WithCancel(r.t.Context())
	defer cancel()
	check := func(what, node string, gone bool) bool {
		if gone && node == owner {
			r.t.Errorf("%s lost %s of %s", r.name, what, owner)
		}
		return true
	}
	go r.role.Watch(ctx, model.WatchConfig{})(func(c model.PresenceChange[string]) bool { return check("the role", c.Node, c.Gone) })
	go r.entries.Watch(ctx, model.WatchConfig{})(func(c model.PresenceMapChange[string]) bool { return check("an entry", c.Node, c.Gone) })
	go r.MemberEvents(ctx)(func(e gossip.MemberEvent) bool { return check("the tags", e.Member.Name, len(e.Member.Tags) == 0) })
	f()
}

func TestPresenceOfNeighborIsKept(t *testing.T) {
	for name, length := range map[string]time.Duration{"freed": testRemoveAfter + 3*testDetect, "collected": 4 * testRemoveAfter} {
		t.Run(name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				network, d, e := startSite(t, "a", "b", "c", "d", "e")
				network.Partition([]string{"d", "e"})
				fixture.Must(t, e.entries.Delete(t.Context(), "deleted"))
				time.Sleep(length)
				d.neverLoses("e", func() {
					network.Heal()
					time.Sleep(2 * testRemoveAfter)
				})
				d.shows("e=1 k@e=1")
			})
		})
	}
}

func TestPresenceIsKeptAfterStreamOutage(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		_, hub, _ := startSite(t, "a", "b", "c")
		_, d, _ := startSite(t, "d", "e")
		stream := func() {
			left, right := net.Pipe()
			defer left.Close()
			go hub.Sync(t.Context(), left, gossip.SyncConfig{Live: true})
			go d.Sync(t.Context(), right, gossip.SyncConfig{Live: true})
			time.Sleep(4 * testRemoveAfter)
		}
		stream()
		time.Sleep(3 * testRemoveAfter)
		d.neverLoses("e", stream)
	})
}

// An owner that has detached its spaces restores nothing.
func TestPresenceIsNotKeptForever(t *testing.T) {
	for name, end := range map[string]func(d, e *registrant){
		"timeout": func(_, _ *registrant) { time.Sleep(2 * testRemoveAfter) },
		"failure": func(_, e *registrant) {
			fixture.Must(e.t, e.Close())
			time.Sleep(settleTime)
		},
	} {
		t.Run(name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				network, d, e := startSite(t, "a", "b", "c", "d", "e")
				fixture.Must(t, e.Detach("role"))
				fixture.Must(t, e.Detach("entries"))
				network.Partition([]string{"d", "e"})
				time.Sleep(4 * testRemoveAfter)
				network.Heal()
				time.Sleep(settleTime)
				d.retains(0)
				d.shows("e=1 deleted@e=1 k@e=1")
				end(d, e)
				d.shows("")
			})
		})
	}
}

func TestPresenceIsNotKeptAfterCollectedDelete(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		network, d, e := startSite(t, "c", "d", "e")
		network.Partition([]string{"d"})
		fixture.Must(t, e.entries.Delete(t.Context(), "deleted"))
		fixture.Must(t, e.role.Delete(t.Context()))
		time.Sleep(4 * testRemoveAfter)
		network.Heal()
		time.Sleep(settleTime)
		d.shows("k@e=1")
	})
}

// A process never deletes its tags, so they stay even on a node that has missed some of its collected deletes.
func TestTagsAreKeptDespiteMissedDeletes(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		network, d, e := startSite(t, "a", "b", "c", "d", "e")
		network.Partition([]string{"d"})
		fixture.Must(t, e.entries.Delete(t.Context(), "deleted"))
		time.Sleep(4 * testRemoveAfter)
		network.Partition([]string{"d"}, []string{"e"})
		time.Sleep(4 * testRemoveAfter)
		go d.MemberEvents(t.Context())(func(ev gossip.MemberEvent) bool {
			if ev.Member.Name == "e" && ev.Member.Live() && len(ev.Member.Tags) == 0 {
				t.Error("d lists e as alive, but without its tags")
			}
			return true
		})
		network.Heal()
		time.Sleep(2 * testRemoveAfter)
		d.shows("e=1 k@e=1")
	})
}

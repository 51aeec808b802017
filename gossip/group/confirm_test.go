package group_test

import (
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/group"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
)

// In a group, Live waits for the group's live members, and needs a majority of only those.
func TestConfirmLive(t *testing.T) {
	inEachKind(t, func(t *testing.T, c *cluster, cfg group.Config) {
		hosts := []*host{c.start("a"), c.start("b"), c.start("c")}
		c.start("outsider")
		var replicas []*replica
		for _, h := range hosts {
			replicas = append(replicas, h.sync("g", cfg))
		}
		time.Sleep(time.Minute)
		writer := replicas[0]

		want := writer.fill("all", 1)
		fixture.Must(t, writer.Confirm(within(t, time.Second), gossip.Live))
		for _, r := range replicas {
			r.mustHave(want)
		}

		hosts[1].crash()
		hosts[2].crash()
		writer.fill("alone", 1)
		if err := writer.Confirm(within(t, time.Minute), gossip.Live); err == nil {
			t.Error("Confirm(Live) succeeded on one of three members")
		}
	})
}

// A crashed member of a group blocks Live only until it is declared failed.
func TestConfirmLiveAfterCrash(t *testing.T) {
	inEachKind(t, func(t *testing.T, c *cluster, cfg group.Config) {
		writer := c.start("a").sync("g", cfg)
		reader := c.start("b").sync("g", cfg)
		victim := c.start("c")
		victim.sync("g", cfg)
		time.Sleep(time.Minute)

		victim.crash()
		want := writer.fill("k", 1)
		fixture.Must(t, writer.Confirm(within(t, 10*time.Second), gossip.Live))
		reader.mustHave(want)
	})
}

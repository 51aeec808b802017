package gossip

import (
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/memnet"
)

// A newcomer fetches many windows of keys from one peer, in one go: it waits for no
// round, and little comes twice.
func TestCatchUp(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		const keys = 5000
		small := func(c *Config) { c.Window, c.Budget, c.Flow = 64<<10, 16<<10, FlowOff }
		net := memnet.New(memnet.Config{})
		old := startOn(t, net, "old", small)
		for i := range keys {
			set(t, &old.m, fmt.Sprint("key-", i), strings.Repeat("v", 100))
		}
		young := startOn(t, net, "young", small)
		eventually(t, 5*time.Second, "the newcomer has everything", func() bool { return young.m.Len() == keys })
		s := young.Status()
		if s.CatchUp != (CatchUp{}) || s.Stats.CatchUps != 1 || s.Stats.UpdatesRedundant > keys/10 || s.Stats.Exchanges.Started > 10 {
			t.Errorf("%+v, %d catch-ups in %d exchanges, %d updates came twice", s.CatchUp, s.Stats.CatchUps, s.Stats.Exchanges.Started, s.Stats.UpdatesRedundant)
		}
		if err := young.check(); err != nil {
			t.Error(err)
		}
	})
}

// A catch-up that takes long says how far it is, and when it is over; a short one says nothing.
func TestCatchUpIsLogged(t *testing.T) {
	for _, delay := range []time.Duration{time.Millisecond, 100 * time.Millisecond} {
		bubble.Test(t, func(t *testing.T) {
			log := &journalOf{}
			small := func(c *Config) {
				c.Window, c.Budget, c.Flow, c.Logger = 8<<10, 4<<10, FlowOff, slog.New(slog.NewTextHandler(log, nil))
			}
			net := memnet.New(memnet.Config{Faults: memnet.Faults{MinDelay: delay, MaxDelay: delay}})
			old := startOn(t, net, "old", small)
			for i := range 5000 {
				set(t, &old.m, fmt.Sprint("key-", i), strings.Repeat("v", 100))
			}
			young := startOn(t, net, "young", small)
			eventually(t, 5*time.Minute, "the newcomer has everything", func() bool { return young.m.Len() == 5000 })
			time.Sleep(time.Minute) // virtual time
			lines, end := log.lines("catching up"), log.lines("caught up")
			if long := delay > time.Millisecond; long != (len(lines) > 1) || long != (len(end) == 1) {
				t.Errorf("with %v: %q, %q", delay, lines, end)
			}
		})
	}
}

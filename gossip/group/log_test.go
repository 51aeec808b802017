//go:build long || race

package group_test

import (
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/group"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
)

// The parent's Retire does not give up a stored copy, so every report must lead to Host.Forget.
func TestReportsLostStoredCopy(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		var log fixture.Log
		c.options = append(c.options, log.Use)
		registry := prometheus.NewRegistry()
		a := c.start("a", func(cfg *group.HostConfig) { cfg.Metrics = registry })
		b := c.start("b")
		r := a.sync("g", stored)
		r.await(b.sync("g", stored).fill("k", 1))
		b.crash()
		a.retire("b")
		fixture.Must(t, r.m.Delete(t.Context(), "k0"))
		if err := r.Confirm(within(t, time.Minute), gossip.All); !strings.Contains(fmt.Sprint(err), "Host.Forget") {
			t.Errorf("Confirm returns %v, want an error that names Host.Forget", err)
		}

		time.Sleep(15 * time.Minute)
		for _, text := range []string{"majority is lost", "keys is blocked", "waiting for failed members"} {
			found := false
			for _, line := range log.Lines("node=a group=g") {
				found = found || strings.Contains(line, text) && strings.Contains(line, "Host.Forget")
			}
			if !found {
				t.Errorf("no line of the group has %q and Host.Forget:\n%s", text, &log)
			}
		}
		lag := func() float64 { return fixture.Sum(t, registry, "scuttlebutt_group_stable_lag_seconds") }
		if got := lag(); got < 959 || got > 961 {
			t.Errorf("the stable lag is %v seconds, want 960", got)
		}

		fixture.Must(t, a.Forget(t.Context(), "g", "b"))
		fixture.Eventually(t, 2*time.Minute, "the group collects", func() bool { return lag() == 0 })
	})
}

func TestHealthyGroupsLogNothing(t *testing.T) {
	inEachKind(t, func(t *testing.T, c *cluster, cfg group.Config) {
		var log fixture.Log
		c.options = append(c.options, log.Use)
		r, last := c.startThree(cfg)
		r.fill("k", 3)
		fixture.Must(t, r.m.Delete(t.Context(), "k0"))
		time.Sleep(3 * time.Minute)
		fixture.Must(t, r.Leave(t.Context()))
		fixture.Must(t, last.node.Leave(t.Context()))
		time.Sleep(3 * time.Minute)
		if lines := log.Lines("group=g"); lines != nil {
			t.Errorf("the group has logged %q, want nothing", lines)
		}
	})
}

// A groupHook is a log output that calls a function for each line about a group.
type groupHook func()

func (f groupHook) Write(line []byte) (int, error) {
	if strings.Contains(string(line), "group") {
		f()
	}
	return len(line), nil
}

func TestBlockedLogHandlerOfParent(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		b := c.start("b")
		calls := make(chan func(), 1)
		hook := groupHook(func() {
			select {
			case call := <-calls:
				call()
			case <-t.Context().Done():
			}
		})
		c.options = append(c.options, func(cfg *gossip.Config) { cfg.Logger = slog.New(slog.NewTextHandler(hook, nil)) })
		a := c.start("a")
		r := a.sync("g", inMemory)
		r.await(b.sync("g", inMemory).fill("k", 1))
		b.crash()
		time.Sleep(5 * time.Minute)

		// The handler is blocked on the group's warning, and Close logs an error too.
		r.fill("more", 1)
		began := time.Now()
		wantError(t, "Close", a.Close(), gossip.ErrNotHandedOver)
		if took := time.Since(began); took >= time.Second {
			t.Errorf("Close took %v, want no wait for the handler", took)
		}

		closed := make(chan error, 1)
		calls <- func() { closed <- a.node.Close() }
		select {
		case err := <-closed:
			wantError(t, "the parent's Close", err, gossip.ErrNotHandedOver) // it repeats the host's result
		case <-time.After(time.Minute):
			t.Error("the handler has not closed the node")
		}
	})
}

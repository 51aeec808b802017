//go:build long || race

package group_test

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/group"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/util/dirs"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/memnet"
)

func (h *host) seesLeft(name string) bool {
	for _, m := range h.node.Members() {
		if m.Name == name {
			return m.State == transport.Left
		}
	}
	return false
}

// The departure does not wait for the disk of the parent or of a group, although closing them does.
func TestHungDiskDelaysNoDeparture(t *testing.T) {
	for name, tt := range map[string]struct {
		stop    orderlyStop
		members string
	}{
		"Leave":        {leave, "a* b+*"},
		"Decommission": {decommission, "b+*"},
	} {
		t.Run(name, func(t *testing.T) {
			inCluster(t, func(t *testing.T, c *cluster) {
				var disk fixture.Disk
				defer disk.Resume()
				c.options = []fixture.Option{fixture.Dir(t.TempDir()), disk.Use}
				a := c.start("a")
				c.options = []fixture.Option{fixture.Dir(t.TempDir())}
				b := c.start("b")
				onDisk := group.Config{Stored: true, Node: gossip.Config{Sync: gossip.SyncNever}}
				disk.Use(&onDisk.Node)
				r, other := a.sync("g", onDisk), b.sync("g", stored)
				b.awaitMembers("g", "a+* b+*")

				disk.Hang()
				want := r.fill("k", 1)
				stopped := make(chan error)
				go func() { stopped <- tt.stop(a) }()
				fixture.Eventually(t, 2*time.Second, "a has left", func() bool { return b.seesLeft("a") })
				other.mustHave(want)
				b.awaitMembers("g", tt.members)
				wantError(t, "a second call", a.node.Leave(within(t, time.Second)), gossip.ErrClosed) // it does not wait for the disk
				disk.Resume()
				fixture.Must(t, <-stopped)
			})
		})
	}
}

// Demoting a copy that was declared lost needs its disk, so the departure leaves that out.
func TestForgottenCopyDelaysNoDeparture(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		a, b := c.start("a"), c.start("b")
		r := a.sync("g", stored)
		b.sync("g", stored)
		fixture.Must(t, r.Close())
		b.awaitMembers("g", "a* b+*")
		synctest.Wait() // for the stores to record their syncs, which calls the hook
		resumed, original := make(chan struct{}), dirs.SyncOpen
		dirs.SyncOpen = func(f *os.File) error {
			<-resumed
			return original(f)
		}
		defer func() { dirs.SyncOpen = original }()
		fixture.Must(t, b.Forget(t.Context(), "g", "a"))
		time.Sleep(time.Second)
		// The host's own demotion has removed the marker, and hangs in its sync. Any other must hang too.
		fixture.Must(t, os.WriteFile(filepath.Join(c.dirs["a"], "g-g", "holder"), nil, 0o600))

		stopped := make(chan error)
		go func() { stopped <- leave(a) }()
		time.Sleep(2 * time.Second)
		if !b.seesLeft("a") {
			t.Error("a has not announced its departure")
		}
		close(resumed)
		fixture.Must(t, <-stopped)
	})
}

// Without a deadline, nothing else would end the wait.
func TestMembersThatWaitForEachOtherGiveUp(t *testing.T) {
	for name, stop := range map[string]orderlyStop{
		"Decommission": func(h *host) error { return h.node.Decommission(h.t.Context()) },
		"Group.Leave":  func(h *host) error { return h.Group("pair").Leave(h.t.Context()) },
	} {
		t.Run(name, func(t *testing.T) {
			inCluster(t, func(t *testing.T, c *cluster) {
				c.net.SetFaults(memnet.Faults{MinDelay: time.Millisecond, MaxDelay: time.Millisecond})
				a, b, _ := c.start("a"), c.start("b"), c.start("bystander")
				all := []*replica{a.sync("pair", stored), b.sync("pair", stored)}
				want := all[0].fill("k", 1)
				a.awaitMembers("pair", "a+* b+*")
				began := time.Now()
				errs := concurrently(func() error { return stop(a) }, func() error { return stop(b) })
				if took := time.Since(began); took > 10*time.Second || errors.Join(errs...) == nil {
					t.Fatalf("the calls return %v after %v, want an error within 10s", errs, took)
				}
				for i, err := range errs {
					if err == nil { // the other member gave up first
						continue
					}
					wantError(t, name, err, gossip.ErrNotHandedOver)
					// A program may answer ErrLastMember with Drop, which would lose the data here.
					if !strings.Contains(err.Error(), "leaving too") || errors.Is(err, group.ErrLastMember) {
						t.Errorf("the call returns %q, want it to say that the other member is leaving", err)
					}
					all[i].mustHave(want)
					fixture.Must(t, all[i].m.Set(t.Context(), "k0", want["k0"])) // it accepts writes again
				}
			})
		})
	}
}

// Each way to hand off a group reports its loss if the parent is closed meanwhile.
func TestCloseInterruptsHandoffOfGroup(t *testing.T) {
	for name, stop := range map[string]func(*host, context.Context) error{
		"Leave":        func(h *host, ctx context.Context) error { return h.node.Leave(ctx) },
		"HandOff":      func(h *host, ctx context.Context) error { return h.node.HandOff(ctx) },
		"Decommission": func(h *host, ctx context.Context) error { return h.node.Decommission(ctx) },
		"Group.Leave":  func(h *host, ctx context.Context) error { return h.Group("g").Leave(ctx) },
	} {
		t.Run(name, func(t *testing.T) {
			inCluster(t, func(t *testing.T, c *cluster) {
				c.options = []fixture.Option{fixture.Dir(t.TempDir())} // so that only the group is at risk
				a := c.start("a")
				c.options = nil
				r := a.sync("g", inMemory)
				c.start("b").sync("g", inMemory).DropMessages()
				r.fill("k", 1)
				stopped := make(chan error)
				go func() { stopped <- stop(a, t.Context()) }()
				time.Sleep(time.Second)
				wantError(t, "Close", a.node.Close(), gossip.ErrNotHandedOver)
				err := <-stopped
				wantError(t, name, err, gossip.ErrNotHandedOver)
				if !strings.Contains(err.Error(), `"g"`) {
					t.Errorf("the call returns %q, want it to name the group", err)
				}
			})
		})
	}
}

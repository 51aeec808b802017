//go:build long || race

package calls

import (
	"bytes"
	"context"
	"io"
	"slices"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/group"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

var departures = map[string]func(*gossip.Node, context.Context) error{
	"Leave":        (*gossip.Node).Leave,
	"Decommission": (*gossip.Node).Decommission,
}

// The main function waits for Done and then closes the node, while another goroutine makes it
// leave.
func TestCloseAfterDone(t *testing.T) {
	for name, depart := range departures {
		t.Run(name, func(t *testing.T) {
			inCluster(t, func(t *testing.T, c *cluster) {
				c.network.SetLag(10*time.Millisecond, 10*time.Millisecond)
				departed := make(chan error)
				go func() { departed <- depart(c.a.Node, background) }()
				<-c.a.Done()
				c.wantError("Close", c.a.Close(), gossip.ErrClosed)
				c.wantError(name, <-departed, nil)

				c.settle()
				hasLeft := func(m gossip.Member) bool { return m.Name == "a" && m.State == transport.Left }
				if members := c.b.Members(); !slices.ContainsFunc(members, hasLeft) {
					t.Errorf("the other node lists %v, want a to have left", members)
				}
			}, mapSubject)
		})
	}
}

func TestCloseInterruptsAnnouncement(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		c.network.SetLag(10*time.Millisecond, 10*time.Millisecond)
		departed := make(chan error)
		go func() { departed <- c.a.Leave(background) }()
		<-c.a.Done()
		c.silence()

		began := time.Now()
		c.wantError("Close", c.a.Close(), gossip.ErrClosed)
		<-departed
		if took := time.Since(began); took > time.Second {
			t.Errorf("Close took %v, want at most a second", took)
		}
	}, mapSubject)
}

func TestDepartureClosesStoppedNode(t *testing.T) {
	for name, depart := range departures {
		t.Run(name, func(t *testing.T) {
			inCluster(t, func(_ *testing.T, c *cluster) {
				c.a.failTransport()
				c.wantError(name, depart(c.a.Node, ended()), gossip.ErrClosed)
				c.start(c.a.name, c.a.dir) // fails if the directory is still locked
			})
		})
	}
}

func TestLeaveReportsDiskOfStoppedNode(t *testing.T) {
	inCluster(t, func(_ *testing.T, c *cluster) {
		c.a.disk.Fail(syscall.ENOSPC)
		c.wantError("Set", c.a.m.Set(background, "k", "new"), gossip.ErrNotDurable)
		c.a.failTransport()
		c.wantError("Leave", c.a.Leave(background), gossip.ErrNotDurable)
	}, mapSubject)
}

func TestHandOffKeepsFilesOfStoppedNode(t *testing.T) {
	inCluster(t, func(_ *testing.T, c *cluster) {
		c.a.failTransport()
		c.wantError("HandOff", c.a.HandOff(background), gossip.ErrClosed)
		c.wantError("Flush", c.a.Flush(background), nil)
	})
}

func TestBackupAfterFailedHandOff(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		c.silence()
		c.a.must(c.a.m.Set(background, "k", "only here"))
		c.wantError("HandOff", c.a.HandOff(c.limited()), gossip.ErrNotHandedOver)

		var backup, dump bytes.Buffer
		c.a.must(c.a.Backup(c.limited(), &backup))
		c.a.must(c.a.Sync(c.limited(), &dump, gossip.SyncConfig{WriteOnly: true}))

		for _, saved := range []*bytes.Buffer{&backup, &dump} {
			opened, err := gossip.OpenBackup(t.Context(), saved)
			fixture.Must(t, err)
			var m model.Map[string]
			fixture.Must(t, opened.Attach("map", &m))
			if got, _ := m.Get("k"); got != "only here" {
				t.Errorf("the saved value is %q, want the one that was not handed off", got)
			}
			fixture.Must(t, opened.Close())
		}
	}, mapSubject)
}

// A group is no longer running once its Done is closed, so it can be joined again at once.
func TestJoinWhileGroupStops(t *testing.T) {
	inCluster(t, func(_ *testing.T, c *cluster) {
		left := make(chan error)
		go func() { left <- c.a.group.Leave(background) }()
		<-c.a.group.Done()

		_, err := c.a.host.Join(c.limited(), "joined", group.Config{})
		c.wantError("Join", err, nil)
		c.wantError("Leave", <-left, nil)
	}, groupSubject)
}

func TestWaitingJoinEndsWithHost(t *testing.T) {
	inCluster(t, func(_ *testing.T, c *cluster) {
		stalled, source := io.Pipe()
		var calls sync.WaitGroup
		defer calls.Wait()
		defer source.Close()
		calls.Go(func() { _ = c.a.host.Restore(background, "new", stalled) }) // it fails once the pipe is closed
		synctest.Wait()

		joined := make(chan error, 1)
		calls.Go(func() { joined <- joinGroup(c.limited(), c.a) })
		synctest.Wait()
		calls.Go(c.a.stopWithClose)
		c.wantError("Join", <-joined, gossip.ErrClosed)
	}, groupSubject)
}

// ErrNotDurable means that the call has taken effect, so the restored copy must be a holder.
func TestRestoreOnSlowDisk(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		c.a.disk.Hang()
		c.wantError("Restore", restoreGroup(c.limited(), c.a), gossip.ErrNotDurable)
		c.a.disk.Resume()
		time.Sleep(time.Minute)

		members := c.b.host.Members("new")
		if len(members) != 1 || !members[0].Holder {
			t.Errorf("the group has the members %+v, want one holder", members)
		}
	}, groupSubject)
}

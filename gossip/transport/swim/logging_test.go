//go:build long || race

package swim_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/blob"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/group"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/swim"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/swim/internal/testhook"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// These tests replace slog.Default, so none of them is parallel.

// A quietSite runs nodes that have default settings and no logger.
type quietSite struct {
	foundingSite
	log   *fixture.Log
	addrs []string // of the seeds
	dirs  map[string]string
	nodes map[string]*gossip.Node

	groups map[string]*group.Group // by node
}

func quietTest(t *testing.T, hasDirs bool, f func(t *testing.T, s *quietSite)) {
	log := fixture.CaptureDefaultLog(t)
	virtual(t, func(t *testing.T, nw network) {
		s := &quietSite{foundingSite: foundingSite{nw, map[string][]netip.AddrPort{}}, log: log, nodes: map[string]*gossip.Node{}}
		s.dirs = map[string]string{}
		s.groups = map[string]*group.Group{}
		for range 3 {
			addr := nw.NewAddr().String()
			s.addrs = append(s.addrs, addr)
			if hasDirs {
				s.dirs[addr] = t.TempDir()
			}
		}
		f(t, s)
	})
}

// run starts a node, and does not wait for its sync.
func (s *quietSite) run(addr string, seeds ...string) *gossip.Node {
	cfg := s.attach(swim.Config{Name: addr, Bind: addr, Join: seeds, Key: bytes.Repeat([]byte{1}, 16)})
	testhook.HooksOf(&cfg).ResolveHost = s.resolve
	tr, err := swim.Start(s.t.Context(), cfg)
	fixture.Must(s.t, err)
	n, err := gossip.Start(s.t.Context(), gossip.Config{Name: addr, Dir: s.dirs[addr], Transport: tr})
	fixture.Must(s.t, err)
	s.t.Cleanup(func() { _ = fixture.Crash(n) })
	s.nodes[addr] = n
	return n
}

// serve waits until a node is synced. It then writes a key, joins a group, and opens a blob store.
func (s *quietSite) serve(addr string) {
	n := s.nodes[addr]
	fixture.Must(s.t, s.call(time.Minute, n.Synced))
	var data model.Map[string]
	fixture.Must(s.t, n.Attach("data", &data))
	fixture.Must(s.t, data.Set(s.t.Context(), addr, time.Now().String()))

	host, err := group.Open(s.t.Context(), n, "")
	fixture.Must(s.t, err)
	g, err := host.Join(s.t.Context(), "g", group.Config{})
	fixture.Must(s.t, err)
	fixture.Must(s.t, s.call(time.Minute, g.Synced))
	s.groups[addr] = g
	var grouped model.Map[string]
	fixture.Must(s.t, g.Attach("data", &grouped))
	fixture.Must(s.t, grouped.Set(s.t.Context(), addr, "v"))

	_, err = blob.Open(s.t.Context(), n, blob.Config{Dir: s.t.TempDir()})
	fixture.Must(s.t, err)
}

func (s *quietSite) boot(order []int, gap time.Duration) {
	for _, i := range order {
		s.run(s.addrs[i], s.addrs...)
		time.Sleep(gap)
	}
	for _, i := range order {
		s.serve(s.addrs[i])
	}
}

func (s *quietSite) leave(addr string) {
	fixture.Must(s.t, s.call(time.Minute, s.nodes[addr].Leave))
}

func (s *quietSite) wantSilence(when string) {
	s.t.Helper()
	time.Sleep(70 * time.Second) // longer than the grace period of any warning
	if text := s.log.String(); text != "" {
		s.t.Fatalf("%s logs:\n%s", when, text)
	}
}

func TestFirstBootLogsNothing(t *testing.T) {
	for _, order := range [][]int{{0, 1, 2}, {0, 2, 1}, {1, 0, 2}, {1, 2, 0}, {2, 0, 1}, {2, 1, 0}} {
		t.Run(fmt.Sprint(order), func(t *testing.T) {
			quietTest(t, false, func(_ *testing.T, s *quietSite) {
				s.boot(order, 3*time.Second)
				s.wantSilence("the first boot")
			})
		})
	}
}

func TestLoneFirstSeedLogsNothing(t *testing.T) {
	quietTest(t, false, func(t *testing.T, s *quietSite) {
		n := s.run(s.addrs[0], s.addrs[0], s.addrs[1], nameWithoutRecord)
		s.serve(s.addrs[0])
		s.wantSilence("the first node")

		// The seed that never answered may be a member with a directory.
		if err := n.Close(); !errors.Is(err, gossip.ErrNotHandedOver) || !strings.Contains(err.Error(), s.addrs[1]) {
			t.Errorf("Close = %v, want an ErrNotHandedOver that names the seed %s", err, s.addrs[1])
		}
	})
}

func TestHealthyClusterLogsNothing(t *testing.T) {
	for _, hasDirs := range []bool{false, true} {
		t.Run(fmt.Sprint("Dir=", hasDirs), func(t *testing.T) {
			quietTest(t, hasDirs, func(t *testing.T, s *quietSite) {
				s.boot([]int{0, 1, 2}, 0)
				s.wantSilence("the first boot")

				for _, addr := range s.addrs {
					s.leave(addr)
					time.Sleep(10 * time.Second)
					s.run(addr, s.addrs...)
					s.serve(addr)
				}
				s.wantSilence("a rolling deploy")

				for _, addr := range s.addrs {
					conn, err := s.Dial(t.Context(), addr)
					fixture.Must(t, err)
					fixture.Must(t, conn.Close())
				}
				s.wantSilence("a TCP probe")

				extra := s.NewAddr().String()
				s.run(extra, s.addrs...)
				s.serve(extra)
				s.leave(extra)
				s.leave(s.addrs[2])
				s.wantSilence("a scale-down")

				s.leave(s.addrs[1])
				s.wantSilence("a scale-down to one node")
				if hasDirs { // the cluster lives on, but the group is only in memory
					fixture.Must(t, s.call(time.Minute, s.groups[s.addrs[0]].Drop))
				}
				s.leave(s.addrs[0])
				s.wantSilence("the shutdown")
			})
		})
	}
}

func TestShutdownOfAllNodesLogsNothing(t *testing.T) {
	for name, stop := range map[string]func(*gossip.Node, context.Context) error{
		"Leave": (*gossip.Node).Leave,
		"Close": func(n *gossip.Node, _ context.Context) error { return n.Close() },
	} {
		t.Run(name, func(t *testing.T) {
			quietTest(t, false, func(t *testing.T, s *quietSite) {
				s.boot([]int{0, 1, 2}, 0)
				var wg sync.WaitGroup
				for addr, n := range s.nodes {
					wg.Go(func() {
						if err := stop(n, t.Context()); err != nil {
							t.Errorf("%s: %v", addr, err)
						}
					})
				}
				wg.Wait()
				s.wantSilence("the shutdown")
			})
		})
	}
}

func TestWaitingNodeWarnsOnce(t *testing.T) {
	for _, answer := range []string{"refusing", "silent", "missing", "foreign"} {
		t.Run(answer, func(t *testing.T) {
			quietTest(t, false, func(t *testing.T, s *quietSite) {
				self := s.addrs[0]
				seeds, _ := s.seedList(answer, self)
				s.run(self, seeds...)
				time.Sleep(50 * time.Second)

				lines := s.log.Lines("level=")
				if len(lines) != 1 || !strings.Contains(lines[0], "not ready") || !strings.Contains(lines[0], seeds[0]) {
					t.Errorf("got this log, want one warning that names %s:\n%s", seeds[0], s.log)
				}
			})
		})
	}
}

// Only a first seed may be alone without a warning, and only while no other seed may be running.
func TestLoneNodeWarnsOfSeedThatMayRun(t *testing.T) {
	quietTest(t, false, func(t *testing.T, s *quietSite) {
		s.run(s.addrs[0], s.addrs...)
		s.serve(s.addrs[0])
		s.wantSilence("the first node")

		s.start(s.addrs[1], gossip.Config{Key: bytes.Repeat([]byte{2}, 16)})
		time.Sleep(2 * time.Minute)
		if !s.log.Has("cannot join the cluster")() {
			t.Errorf("got this log, want a warning about the seed with another key:\n%s", s.log)
		}
	})
}

func TestCloseOfWaitingNodeReportsLoss(t *testing.T) {
	quietTest(t, false, func(t *testing.T, s *quietSite) {
		n := s.run(s.addrs[0], s.addrs[1])
		var data model.Map[string]
		fixture.Must(t, n.Attach("data", &data))
		fixture.Must(t, data.Set(t.Context(), "k", "v"))

		if err := n.Close(); !errors.Is(err, gossip.ErrNotHandedOver) || !s.log.Has("may be lost")() {
			t.Errorf("Close = %v, want ErrNotHandedOver, also in this log:\n%s", err, s.log)
		}
	})
}

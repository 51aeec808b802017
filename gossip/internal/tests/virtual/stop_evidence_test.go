//go:build long

package virtual

import (
	"errors"
	"fmt"
	"net"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/group"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/memnet"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// A shutdown is a cluster whose nodes are stopped with one kind of call.
type shutdown struct {
	t     *testing.T
	net   *memnet.Network
	call  string // "Leave" or "Close"
	nodes map[string]*fixture.Node
	dirs  map[string]string
}

// runShutdown runs a script once for each call.
func runShutdown(t *testing.T, name string, script func(*shutdown), calls ...string) {
	for _, call := range calls {
		t.Run(name+"/"+call, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				network := memnet.New(memnet.Config{DetectAfter: 5 * time.Second})
				network.SetFaults(memnet.Faults{MinDelay: time.Millisecond})
				script(&shutdown{t: t, net: network, call: call, nodes: map[string]*fixture.Node{}, dirs: map[string]string{}})
			})
		})
	}
}

// start starts nodes, and lets them settle. A node has a directory if its name begins with "disk".
func (s *shutdown) start(names ...string) {
	for _, name := range names {
		if strings.HasPrefix(name, "disk") && s.dirs[name] == "" {
			s.dirs[name] = s.t.TempDir()
		}
		s.nodes[name] = fixture.Start(s.t, s.net, name, fixture.Dir(s.dirs[name]), func(c *gossip.Config) {
			c.RemoveAfter = time.Minute
		})
	}
	time.Sleep(10 * time.Second)
}

// write writes a key on each node, and gives it time to spread.
func (s *shutdown) write(names ...string) {
	for _, name := range names {
		s.nodes[name].Set(s.t, name, "v")
	}
	time.Sleep(10 * time.Second)
}

func (s *shutdown) leave(name string) error { return s.nodes[name].Leave(within(s.t, 20*time.Second)) }

func (s *shutdown) stop(name string) error {
	if s.call == "Close" {
		return s.nodes[name].Close()
	}
	return s.leave(name)
}

func (s *shutdown) stopTogether(names ...string) error {
	errs := make([]error, len(names))
	var all sync.WaitGroup
	for i, name := range names {
		all.Go(func() { errs[i] = s.stop(name) })
	}
	all.Wait()
	return errors.Join(errs...)
}

// wantLoss checks that err reports a loss, and names the node that lacks the data.
func (s *shutdown) wantLoss(err error, survivor string) {
	s.t.Helper()
	if !errors.Is(err, gossip.ErrNotHandedOver) || !strings.Contains(err.Error(), fmt.Sprintf("%q", survivor)) {
		s.t.Errorf("got %v, want an ErrNotHandedOver that names %q", err, survivor)
	}
}

// wantQuiet checks that a stop succeeds quickly.
func (s *shutdown) wantQuiet(stop func() error) {
	s.t.Helper()
	began := time.Now()
	err := stop()
	if took := time.Since(began); err != nil || took > 200*time.Millisecond {
		s.t.Errorf("got %v after %v, want nil within 200ms", err, took)
	}
}

func (s *shutdown) stopQuietly(names ...string) {
	s.t.Helper()
	for _, name := range names {
		s.wantQuiet(func() error { return s.stop(name) })
	}
}

// startDevice starts a node on a network of its own.
func (s *shutdown) startDevice(name string) { s.nodes[name] = fixture.StartAlone(s.t, name) }

// connect opens a stream, and returns a function that breaks it.
func (s *shutdown) connect(a, b *gossip.Node, isClient bool) (cut func()) {
	near, far := net.Pipe()
	var ends sync.WaitGroup
	// Both calls fail when the stream is cut.
	ends.Go(func() { _ = a.Sync(s.t.Context(), near, gossip.SyncConfig{Live: true}) })
	ends.Go(func() { _ = b.Sync(s.t.Context(), far, gossip.SyncConfig{Live: true, Client: isClient}) })
	cut = func() {
		fixture.Must(s.t, errors.Join(near.Close(), far.Close()))
		ends.Wait()
	}
	s.t.Cleanup(cut)
	time.Sleep(10 * time.Second)
	return cut
}

// In each script, a write is lost while the cluster lives on, so a stop must report it.
func TestStopReportsLoss(t *testing.T) {
	t.Parallel()
	both := []string{"Leave", "Close"}

	// The ways in which a node can be away, and still outlive the others.
	for name, tt := range map[string]struct {
		survivor string
		goAway   func(*shutdown)
	}{
		"stored member has left":    {"disk", func(s *shutdown) { fixture.Must(s.t, s.leave("disk")) }},
		"stored member has closed":  {"disk", func(s *shutdown) { fixture.Must(s.t, s.nodes["disk"].Close()) }},
		"stored member has crashed": {"disk", func(s *shutdown) { fixture.Must(s.t, s.nodes["disk"].Crash()) }},
		"member is cut off":         {"c", func(s *shutdown) { s.net.Partition([]string{"c"}) }},
		"member was removed": {"c", func(s *shutdown) {
			s.net.Partition([]string{"c"})
			time.Sleep(3 * time.Minute)
		}},
		"stored member has returned without writing": {"disk", func(s *shutdown) {
			fixture.Must(s.t, s.leave("disk"))
			time.Sleep(time.Second)
			s.start("disk")
			fixture.Must(s.t, s.nodes["disk"].Close())
			time.Sleep(3 * time.Minute)
		}},
	} {
		begin := func(s *shutdown) {
			s.start("a", "b", tt.survivor)
			tt.goAway(s)
		}
		runShutdown(t, name+"/together", func(s *shutdown) {
			begin(s)
			s.write("a", "b")
			s.wantLoss(s.stopTogether("a", "b"), tt.survivor)
		}, both...)
		runShutdown(t, name+"/writer first", func(s *shutdown) {
			begin(s)
			s.write("a")
			s.wantLoss(errors.Join(s.stop("a"), s.stop("b")), tt.survivor)
		}, both...)
		runShutdown(t, name+"/writer last", func(s *shutdown) {
			begin(s)
			s.write("a")
			s.wantLoss(errors.Join(s.stop("b"), s.stop("a")), tt.survivor)
		}, both...)
		runShutdown(t, name+"/handoff to a newcomer", func(s *shutdown) {
			begin(s)
			s.write("a")
			fixture.Must(s.t, s.leave("a"))
			s.start("late")
			s.wantLoss(errors.Join(s.leave("b"), s.stop("late")), tt.survivor)
		}, both...)
	}

	runShutdown(t, "stored member has just crashed", func(s *shutdown) {
		s.start("a", "disk")
		fixture.Must(s.t, s.nodes["disk"].Crash())
		s.nodes["a"].Set(s.t, "k", "v")
		s.wantLoss(s.stop("a"), "disk")
	}, both...)
	runShutdown(t, "writer has crashed", func(s *shutdown) {
		s.start("a", "b", "disk")
		fixture.Must(s.t, s.leave("disk"))
		s.write("a")
		fixture.Must(s.t, s.nodes["a"].Crash())
		s.wantLoss(s.stop("b"), "disk")
	}, "Close")
	runShutdown(t, "collected delete", func(s *shutdown) {
		s.start("a", "disk")
		var set model.Set[string]
		fixture.Must(s.t, errors.Join(s.nodes["a"].Attach("set", &set), set.Add(s.t.Context(), "admins", "eve")))
		s.write("a")
		fixture.Must(s.t, s.leave("disk"))
		fixture.Must(s.t, set.Remove(s.t.Context(), "admins", "eve"))
		time.Sleep(5 * time.Minute)
		s.wantLoss(s.stop("a"), "disk")
	}, both...)
	runShutdown(t, "device is offline", func(s *shutdown) {
		s.start("server")
		s.startDevice("tab")
		s.connect(s.nodes["tab"].Node, s.nodes["server"].Node, true)()
		s.write("tab")
		s.wantLoss(s.stop("tab"), "server")
	}, both...)
	runShutdown(t, "server owes the write of a device", func(s *shutdown) {
		s.start("server", "c")
		s.startDevice("tab")
		s.connect(s.nodes["tab"].Node, s.nodes["server"].Node, true)
		s.net.Partition([]string{"c"})
		s.write("tab")
		s.stopQuietly("tab")
		s.wantLoss(s.stop("server"), "c")
	}, both...)
	runShutdown(t, "ends of a stream rely on each other", func(s *shutdown) {
		s.start("a", "disk")
		s.stopQuietly("disk")
		s.startDevice("peer")
		cut := s.connect(s.nodes["peer"].Node, s.nodes["a"].Node, false)
		s.write("peer")
		cut()
		s.wantLoss(errors.Join(s.stop("peer"), s.stop("a")), "disk")
	}, both...)
	runShutdown(t, "device writes during the handoff of its server", func(s *shutdown) {
		s.start("server", "b")
		s.startDevice("tab")
		s.connect(s.nodes["tab"].Node, s.nodes["server"].Node, false)
		fixture.Must(s.t, s.nodes["server"].HandOff(s.t.Context()))
		s.net.Partition([]string{"b"})
		time.Sleep(10 * time.Second)
		s.nodes["tab"].Set(s.t, "k", "v")
		if err := s.stop("tab"); !errors.Is(err, gossip.ErrNotHandedOver) {
			s.t.Errorf("got %v, want ErrNotHandedOver", err)
		}
	}, both...)
	runShutdown(t, "relay in memory", func(s *shutdown) {
		s.start("disk")
		s.startDevice("relay")
		s.startDevice("tab")
		s.connect(s.nodes["disk"].Node, s.nodes["relay"].Node, false)()
		cut := s.connect(s.nodes["tab"].Node, s.nodes["relay"].Node, false)
		s.write("tab")
		cut()
		s.wantLoss(errors.Join(s.stop("tab"), s.stop("relay")), "disk")
	}, both...)
	runShutdown(t, "member resumes after its Decommission", func(s *shutdown) {
		s.start("a", "b")
		s.write("a")
		failed := make(chan error)
		go func() { failed <- s.nodes["b"].Decommission(within(s.t, time.Minute)) }()
		s.wantLoss(s.stop("a"), "b")
		if err := <-failed; err == nil || s.nodes["b"].Err() != nil {
			s.t.Errorf("Decommission = %v, want an error from a node that keeps running", err)
		}
	}, "Leave")
	runShutdown(t, "stream of a group in memory", func(s *shutdown) {
		s.start("server")
		s.startDevice("tab")
		here, data := s.joinGroup("tab")
		there, _ := s.joinGroup("server")
		s.connect(here.Node, there.Node, true)()
		fixture.Must(s.t, data.Set(s.t.Context(), "k", "v"))
		s.wantLoss(s.stop("tab"), "server")
	}, both...)
	runShutdown(t, "last holder of a group in memory", func(s *shutdown) {
		s.start("disk1", "disk2")
		_, data := s.joinGroup("disk1")
		s.joinGroup("disk2")
		fixture.Must(s.t, data.Set(s.t.Context(), "k", "v"))
		s.stopQuietly("disk1")
		s.wantLoss(s.stop("disk2"), "disk1")
	}, "Leave")

	// The stored node acknowledges the write, but after its own handoff, and will discard its
	// directory.
	runShutdown(t, "stored member is handing off", func(s *shutdown) {
		s.start("a", "disk1", "disk2")
		s.write("disk1")
		fixture.Must(s.t, s.nodes["disk1"].HandOff(s.t.Context()))
		fixture.Must(s.t, s.leave("disk2"))
		s.write("a")
		s.wantLoss(s.stop("a"), "disk1")
	}, both...)
}

func (s *shutdown) joinGroup(name string) (*group.Group, *model.Map[string]) {
	host, err := group.Open(s.t.Context(), s.nodes[name].Node, s.t.TempDir())
	fixture.Must(s.t, err)
	g, err := host.Join(s.t.Context(), "room", group.Config{})
	fixture.Must(s.t, err)

	data := new(model.Map[string])
	fixture.Must(s.t, g.Attach("data", data))
	time.Sleep(10 * time.Second)
	return g, data
}

// In each script, the nodes have the evidence that nothing is lost.
func TestStopIsQuiet(t *testing.T) {
	t.Parallel()
	both := []string{"Leave", "Close"}

	for _, gap := range []time.Duration{0, 3 * time.Minute} {
		runShutdown(t, fmt.Sprint("in turn after ", gap), func(s *shutdown) {
			s.start("a", "b", "c")
			for _, name := range []string{"a", "b", "c"} {
				s.nodes[name].Set(s.t, name, "v")
				s.stopQuietly(name)
				time.Sleep(gap)
			}
		}, both...)
		runShutdown(t, fmt.Sprint("stored member first after ", gap), func(s *shutdown) {
			s.start("a", "b", "disk")
			s.write("a", "b", "disk")
			for _, name := range []string{"disk", "a", "b"} {
				s.stopQuietly(name)
				time.Sleep(gap)
			}
		}, both...)
	}
	for _, names := range [][]string{{"a", "b", "c"}, {"a", "b", "disk"}} {
		runShutdown(t, fmt.Sprint("together", names), func(s *shutdown) {
			s.start(names...)
			s.write(names...)
			s.wantQuiet(func() error { return s.stopTogether(names...) })
		}, both...)
	}
	runShutdown(t, "farewell is still in flight", func(s *shutdown) {
		s.start("a", "b", "disk")
		s.net.SetLink("disk", "b", memnet.Faults{MinDelay: 20 * time.Millisecond})
		s.nodes["a"].Set(s.t, "k", "v")
		fixture.Must(s.t, s.nodes["a"].Confirm(s.t.Context(), gossip.All))
		s.stopQuietly("a", "disk", "b")
	}, "Close")
	runShutdown(t, "groups in turn", func(s *shutdown) {
		s.start("a", "b")
		s.joinGroup("a")
		_, data := s.joinGroup("b")
		s.stopQuietly("a")
		time.Sleep(10 * time.Second)
		fixture.Must(s.t, data.Set(s.t.Context(), "k", "v"))
		s.stopQuietly("b")
	}, both...)

	// Member a writes a key that b overwrites, so its incarnation is pruned after it has left.
	runShutdown(t, "pruning after the stored member has left", func(s *shutdown) {
		s.start("a", "b", "disk")
		s.write("a")
		s.nodes["b"].Set(s.t, "a", "again")
		s.write("b")
		s.stopQuietly("disk", "a")
		time.Sleep(10 * time.Minute)
		s.stopQuietly("b")
	}, "Leave")

	runShutdown(t, "cut off after all members have the write", func(s *shutdown) {
		s.start("a", "b", "c")
		s.nodes["a"].Set(s.t, "k", "v")
		fixture.Must(s.t, s.nodes["a"].Confirm(s.t.Context(), gossip.All))
		s.net.Partition([]string{"a"})
		s.stopQuietly("a")
	}, "Close")
	runShutdown(t, "reader is cut off", func(s *shutdown) {
		s.start("a", "b", "reader")
		s.net.Partition([]string{"b"})
		s.write("a")
		s.net.Partition([]string{"reader"})
		time.Sleep(10 * time.Second)
		s.stopQuietly("reader")
	}, "Close")
	runShutdown(t, "drained node without data", func(s *shutdown) {
		s.start("a", "b")
		fixture.Must(s.t, s.nodes["a"].Drain(s.t.Context()))
		s.net.Partition([]string{"a"})
		time.Sleep(10 * time.Second)
		s.stopQuietly("a")
	}, both...)
	runShutdown(t, "device has synced", func(s *shutdown) {
		s.start("server")
		s.startDevice("tab")
		cut := s.connect(s.nodes["tab"].Node, s.nodes["server"].Node, true)
		s.write("tab", "server")
		cut()
		s.stopQuietly("tab")
	}, both...)
	runShutdown(t, "device outlives its server", func(s *shutdown) {
		s.start("a", "b")
		s.startDevice("tab")
		s.connect(s.nodes["tab"].Node, s.nodes["a"].Node, false)
		s.write("tab", "a")
		fixture.Must(s.t, s.leave("a"))
		s.stopQuietly("tab")
	}, both...)
	runShutdown(t, "other end of a stream was retired", func(s *shutdown) {
		s.start("server")
		s.startDevice("tab")
		cut := s.connect(s.nodes["tab"].Node, s.nodes["server"].Node, false)
		s.write("tab")
		cut()
		fixture.Must(s.t, s.nodes["server"].Retire(s.t.Context(), "tab"))
		s.write("server")
		s.stopQuietly("server")
	}, both...)
	runShutdown(t, "both ends of a stream", func(s *shutdown) {
		s.startDevice("x")
		s.startDevice("y")
		s.connect(s.nodes["x"].Node, s.nodes["y"].Node, false)
		s.stopQuietly("x")
		synctest.Wait()
		s.nodes["y"].Set(s.t, "k", "v")
		s.stopQuietly("y")
	}, both...)
}

// Decommission reports a departure that no member has learned of, even if it has written nothing.
func TestDecommissionReportsSilentDeparture(t *testing.T) {
	t.Parallel()
	unannounced := 0
	for cutAfter := time.Millisecond; cutAfter < 100*time.Millisecond; cutAfter += 8 * time.Millisecond {
		runShutdown(t, cutAfter.String(), func(s *shutdown) {
			s.start("a", "b")
			s.write("a")
			time.AfterFunc(cutAfter, func() { s.net.Partition([]string{"a"}) })
			err := s.nodes["a"].Decommission(within(s.t, 20*time.Second))
			time.Sleep(3 * time.Minute)

			if err != nil && !errors.Is(err, gossip.ErrNotHandedOver) {
				unannounced++
			}
			if missing := s.nodes["b"].Status().Reserve.Nodes; err == nil && len(missing) > 0 {
				s.t.Errorf("Decommission = nil, but b keeps a reserve for %v", missing)
			}
		}, "Decommission")
	}
	if unannounced == 0 {
		t.Error("no run has cut the line between the handoff and the announcement")
	}
}

package gossiptest_test

import (
	"context"
	"fmt"
	"math"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/gossiptest"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/memnet"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// stops holds the ways in which a test can stop a node.
var stops = map[string]func(*testing.T, *gossiptest.Cluster, string){
	"Close": func(t *testing.T, c *gossiptest.Cluster, name string) { must(t, c.Node(name).Close()) },
	"Leave": func(t *testing.T, c *gossiptest.Cluster, name string) { must(t, c.Node(name).Leave(t.Context())) },
	"Crash": func(_ *testing.T, c *gossiptest.Cluster, name string) { c.Network.Crash(name) },
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func attach(t *testing.T, n *gossip.Node) *model.Map[bool] {
	t.Helper()
	m := new(model.Map[bool])
	must(t, n.Attach("flags", m))
	return m
}

func TestWholeClusterRestartsFromDirs(t *testing.T) {
	for how, stop := range stops {
		t.Run(how, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				names := []string{"a", "b", "c"}
				c := gossiptest.StartWith(t, func(string) gossip.Config { return gossip.Config{Dir: t.TempDir()} }, names[:2]...)
				c.Join("c")
				c.Agree()
				c.Partition([]string{"c"}) // only its directory has c's write
				for _, name := range names {
					must(t, attach(t, c.Node(name)).Set(t.Context(), name, true))
				}
				c.Agree()
				for _, name := range names {
					stop(t, c, name)
				}
				c.Heal()

				start := time.Now()
				for _, name := range names {
					c.Join(name)
				}
				c.Agree()
				if took := time.Since(start); took >= time.Second {
					t.Errorf("the restart took %v of virtual time, want no wait for members that are down", took)
				}
				for _, name := range names {
					if got := attach(t, c.Node(name)).Len(); got != len(names) {
						t.Errorf("%s has %d keys after the restart, want %d", name, got, len(names))
					}
				}
			})
		})
	}
}

// Join returns a node with a directory only once it has the writes that it missed.
func TestStoredNodeCatchesUp(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := gossiptest.Start(t, "a")
		c.Network.SetFaults(memnet.Faults{MinDelay: 100 * time.Millisecond})
		flags, cfg := attach(t, c.Node("a")), gossip.Config{Name: "b", Dir: t.TempDir()}
		for i := range 2 {
			must(t, flags.Set(t.Context(), fmt.Sprint(i), true))
			if got := attach(t, c.JoinWith(cfg)).Len(); got != i+1 {
				t.Errorf("b has %d keys, want %d", got, i+1)
			}
			must(t, c.Node("b").Close())
			c.Agree()
		}
	})
}

func TestRestartWithoutTimePassing(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := gossiptest.Start(t, "a", "b")
		for range 10 {
			before := c.Node("b").Status().Self
			must(t, c.Node("b").Close())
			if after := c.Join("b").Status().Self; after == before {
				t.Fatalf("b is still the replica %v after its restart", after)
			}
		}
	})
}

// wantLive checks the live members that a node lists.
func wantLive(t *testing.T, n *gossip.Node, want string) {
	t.Helper()
	var all []string
	for _, m := range n.Members() {
		if state := m.State.String(); state != "alive" && state != "suspect" {
			continue
		}
		s := m.Name + string(m.Metadata) + m.Tags["role"]
		if m.Ready {
			s += "+ready"
		}
		if m.Draining {
			s += "+draining"
		}
		all = append(all, s)
	}
	if got := strings.Join(all, " "); got != want {
		t.Errorf("%s lists %q, want %q", n.Status().Self.Node, got, want)
	}
}

func TestAgreeWaitsForMembers(t *testing.T) {
	role := func(s string) map[string]string { return map[string]string{"role": s} }
	for how, stop := range stops {
		t.Run(how, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				c := gossiptest.Start(t, "a", "c")
				c.Network.SetFaults(memnet.Faults{MinDelay: 10 * time.Millisecond})
				a, b := c.Node("a"), c.JoinWith(gossip.Config{Name: "b", Metadata: []byte("=1"), Tags: role(":web")})
				c.Agree()
				wantLive(t, a, "a b=1:web c")
				must(t, b.SetTags(t.Context(), role(":db")))
				must(t, b.SetReady(t.Context(), true))
				c.Agree()
				wantLive(t, a, "a b=1:db+ready c")

				start := time.Now()
				c.Partition([]string{"c"})
				c.Agree()
				wantLive(t, a, "a b=1:db+ready")
				wantLive(t, c.Node("c"), "c")
				if took := time.Since(start); took >= 500*time.Millisecond {
					t.Errorf("Agree took %v of virtual time, want no wait for the failure detector", took)
				}
				must(t, b.Drain(t.Context()))
				time.Sleep(15 * time.Minute) // each side withdraws the tags of the other
				c.Heal()
				c.Agree()
				wantLive(t, c.Node("c"), "a b=1:db+ready+draining c")

				stop(t, c, "b")
				c.Join("b")
				c.Agree()
				wantLive(t, a, "a b=1:web c")
				stop(t, c, "b")
				c.Agree()
				wantLive(t, a, "a c")
			})
		})
	}
}

// A test may connect its own nodes to the network, even under the name of one that has stopped.
func TestAgreeIgnoresOtherEndpoints(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := gossiptest.Start(t, "a", "b")
		must(t, c.Node("b").Close())
		for _, name := range []string{"b", "c"} {
			_, err := c.Network.Join(name)
			must(t, err)
			defer c.Network.Crash(name)
		}
		c.Agree()
	})
}

// fatalRecorder keeps the message of a fatal error instead of failing the test.
type fatalRecorder struct {
	testing.TB
	message chan string
}

func (r fatalRecorder) Fatal(args ...any) { r.Fatalf("%s", fmt.Sprint(args...)) }

func (r fatalRecorder) Fatalf(format string, args ...any) {
	r.message <- fmt.Sprintf(format, args...)
	runtime.Goexit()
}

func TestJoinWithRejectsBadConfig(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		r := fatalRecorder{t, make(chan string)}
		c := gossiptest.Start(r, "a")
		for want, cfg := range map[string]gossip.Config{
			"name is empty":    {},
			"name is taken":    {Name: "a"},
			"Config.Transport": {Name: "b", Transport: new(memnet.Endpoint)},
			"Bind":             {Name: "b", Bind: "127.0.0.1:0"},
		} {
			go c.JoinWith(cfg)
			if got := <-r.message; !strings.Contains(got, want) {
				t.Errorf("JoinWith(%+v) failed with %q, want %q", cfg, got, want)
			}
		}
		c.Join("b")
		c.Agree()
	})
}

// A cut-off node counts the others for as long as its RemoveAfter says, as it would in production.
func TestRemoveAfter(t *testing.T) {
	for _, removeAfter := range []time.Duration{time.Minute, time.Hour} {
		bubble.Test(t, func(t *testing.T) {
			cluster := gossiptest.StartWith(t, func(string) gossip.Config { return gossip.Config{RemoveAfter: removeAfter} }, "a", "b", "c")
			a := cluster.Node("a")
			cluster.Partition([]string{"a"})
			if err := a.SetMetadata(t.Context(), []byte("new")); err != nil {
				t.Fatal(err)
			}

			time.Sleep(removeAfter * 3 / 4)
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			if err := a.Confirm(ctx, gossip.All); err == nil {
				t.Errorf("before a RemoveAfter of %v, Confirm(All) = nil, want an error", removeAfter)
			}

			time.Sleep(removeAfter / 2)
			if members := a.Members(); len(members) != 1 {
				t.Errorf("after a RemoveAfter of %v, the node lists %d members, want 1", removeAfter, len(members))
			}
		})
	}
}

func TestRemoveAfterForever(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		cluster := gossiptest.StartWith(t, func(string) gossip.Config { return gossip.Config{RemoveAfter: math.MaxInt64} }, "a", "b")
		cluster.Network.Crash("b")
		time.Sleep(time.Hour)
		if members := cluster.Node("a").Members(); len(members) != 2 {
			t.Errorf("the node lists %d members, want the failed one too", len(members))
		}
	})
}

//go:build long || race

package virtual

import (
	"bytes"
	"context"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/sealed"
)

const maxAbsence = 30 * 24 * time.Hour

// ownDirs gives each name a directory.
func ownDirs(t *testing.T) fixture.Option {
	dirs := t.TempDir()
	return func(cfg *gossip.Config) { cfg.Dir = filepath.Join(dirs, cfg.Name) }
}

// newJobCluster is like newHoldCluster, but all nodes have the key that writeThenDelete changes.
func newJobCluster(t *testing.T, names string, opts ...fixture.Option) *holdCluster {
	c := newHoldCluster(t, names, opts...)
	c.nodes[names[:1]].Set(t, "job", "queued")
	time.Sleep(time.Second)
	return c
}

func (c *holdCluster) leave(names ...string) {
	for _, name := range names {
		fixture.Must(c.t, c.nodes[name].Leave(c.t.Context()))
		delete(c.nodes, name)
	}
}

// crash stops nodes once they have passed on their writes.
func (c *holdCluster) crash(names ...string) {
	time.Sleep(time.Second)
	for _, name := range names {
		fixture.Must(c.t, c.nodes[name].Crash())
		delete(c.nodes, name)
	}
}

// startTogether starts nodes at the same time, and waits for their sync.
func (c *holdCluster) startTogether(names ...string) {
	for _, name := range names {
		c.nodes[name] = fixture.Start(c.t, c.net, name, c.opts...)
	}
	for _, name := range names {
		fixture.Must(c.t, c.nodes[name].Synced(within(c.t, time.Minute)))
	}
}

func (c *holdCluster) mustHaveTombstones(when string, want int) {
	c.t.Helper()
	for name, n := range c.nodes {
		if got := tombstones(n); got != want {
			c.t.Errorf("%s, %s has %d tombstones, want %d; it waits for %q", when, name, got, want, n.Status().Waiting)
		}
	}
}

// A node that has left can restart from its directory, and write before it finds the others.
func TestReserveForNodeThatLeft(t *testing.T) {
	for name, meanwhile := range map[string]func(*holdCluster){
		"others keep running": func(*holdCluster) {},
		"others restart":      func(c *holdCluster) { c.deploy("a", "b") },
	} {
		t.Run(name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				c := newJobCluster(t, "abc", ownDirs(t))
				c.leave("c")
				c.net.Partition([]string{"c"})
				c.start("c")
				meanwhile(c)
				c.writeThenDelete("c", "a")
				c.mustStayDeletedAfter(pastRemoval)

				time.Sleep(time.Minute)
				c.mustHaveTombstones("after the return", 0)
			})
		})
	}
}

func TestReserveEnds(t *testing.T) {
	for departure, depart := range map[string]func(*holdCluster, ...string){
		"crashed": (*holdCluster).crash,
		"left":    (*holdCluster).leave,
	} {
		for ending, end := range map[string]func(*holdCluster) error{
			"Retire": func(c *holdCluster) error { return c.nodes["a"].Retire(c.t.Context(), "c") },
			"RetireUnreachable": func(c *holdCluster) error {
				_, err := c.nodes["a"].RetireUnreachable(c.t.Context())
				return err
			},
			"Decommission": func(c *holdCluster) error {
				n := c.start("c")
				delete(c.nodes, "c")
				return n.Decommission(c.t.Context())
			},
		} {
			t.Run(departure+"/"+ending, func(t *testing.T) {
				bubble.Test(t, func(t *testing.T) {
					c := newJobCluster(t, "abc", ownDirs(t))
					depart(c, "c")
					c.nodes["a"].Delete(t, "job")
					time.Sleep(pastRemoval)
					c.mustHaveTombstones("during the absence", 1)

					fixture.Must(t, end(c))
					time.Sleep(time.Minute)
					c.mustHaveTombstones("afterward", 0)
				})
			})
		}
	}
}

// Without a directory, a node that has left has nothing to return with.
func TestNoReserveForNodeThatLeftWithoutDir(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := newJobCluster(t, "abc")
		c.leave("c")
		c.mustCollectSoon("a")
	})
}

// The same holds for a client, however many servers it has used.
func TestNoReserveForClientThatLeftWithoutDir(t *testing.T) {
	serve := gossip.SyncConfig{Live: true, Client: true}
	for _, servers := range []string{"a", "ba"} {
		t.Run(servers, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				c := newJobCluster(t, "ab")
				device := fixture.StartAlone(t, "device")
				for name := range strings.SplitSeq(servers, "") {
					_, cut := connect(t.Context(), c.nodes[name], serve, device, gossip.SyncConfig{Live: true}, 0)
					defer cut()
					time.Sleep(time.Second)
					if name != "a" {
						cut()
					}
				}

				device.Set(t, "note", "last")
				fixture.Must(t, device.Leave(t.Context()))
				time.Sleep(time.Second)
				c.mustCollectSoon("b")
				fixture.Eventually(t, 0, "the last write has arrived", c.nodes["b"].Has("note", "last"))

				// The next process with that name is protected again.
				c.nodes["device"] = fixture.StartAlone(t, "device")
				poll := func() {
					errs, _ := connect(t.Context(), c.nodes["a"], gossip.SyncConfig{Client: true}, c.nodes["device"], gossip.SyncConfig{}, 0)
					awaitSync(t, errs)
				}
				poll()
				time.Sleep(time.Second)
				c.writeThenDelete("device", "a")
				time.Sleep(pastRemoval)
				poll()
				c.mustStayDeletedAfter(0)
			})
		})
	}
}

// The server has retired the first process by the time the second starts, although no time has
// passed.
func TestClientRestartsAtOnce(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		server := fixture.StartAlone(t, "server")
		for _, key := range []string{"first", "second"} {
			device := fixture.StartAlone(t, "device")
			device.Set(t, key, "v")
			errs, _ := connect(t.Context(), server, gossip.SyncConfig{Live: true, Client: true}, device, gossip.SyncConfig{Live: true}, 0)
			synctest.Wait()
			fixture.Must(t, device.Leave(t.Context()))
			<-errs
			<-errs
			fixture.Eventually(t, 0, "the server has the write", server.Has(key, "v"))
		}
	})
}

// The nodes are switched off for most of the time, because that costs nothing.
func TestReserveLastsThirtyDays(t *testing.T) {
	almostEnd := func(t *testing.T) *holdCluster {
		c := newJobCluster(t, "abc", ownDirs(t))
		c.net.Partition([]string{"c"})
		c.writeThenDelete("c", "a")
		time.Sleep(time.Minute)
		c.crash("a", "b", "c")
		time.Sleep(maxAbsence - 2*pastRemoval)
		c.startTogether("a", "b")
		time.Sleep(pastRemoval)
		return c
	}

	t.Run("return just before", func(t *testing.T) {
		bubble.Test(t, func(t *testing.T) {
			c := almostEnd(t)
			c.start("c")
			c.mustStayDeletedAfter(0)
		})
	})

	t.Run("no return", func(t *testing.T) {
		bubble.Test(t, func(t *testing.T) {
			c := almostEnd(t)
			c.mustHaveTombstones("just before the end", 1)
			time.Sleep(pastRemoval + time.Hour)
			c.mustHaveTombstones("after the end", 0)
			c.mustCollectSoon("a")
		})
	})
}

// The tombstones of old and new keys both keep their signatures, also for a node that joins later.
func TestReserveWithSigning(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := newJobCluster(t, "abc", fixture.Signed)
		c.net.Partition([]string{"c"})
		c.writeThenDelete("c", "a")
		time.Sleep(time.Minute)
		c.nodes["a"].Set(t, "new", "v")
		fixture.Eventually(t, time.Second, "b has the new key", c.nodes["b"].Has("new", "v"))
		c.nodes["a"].Delete(t, "new")
		fixture.Eventually(t, time.Second, "b accepts its delete", c.nodes["b"].Has("new", ""))
		time.Sleep(pastRemoval)

		c.start("d")
		c.leave("a", "b")
		c.mustStayDeletedAfter(pastRemoval)
		fixture.Eventually(t, time.Minute, "the nodes agree", fixture.Agree(c.nodes["c"], c.nodes["d"]))
	})
}

// Node b has no key, and is the only one left when c returns.
func TestReserveOfSealedMap(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		keys, err := sealed.NewKeyring(bytes.Repeat([]byte{1}, 32))
		fixture.Must(t, err)
		c := newHoldCluster(t, "abc")
		deleter, err := sealed.Attach[string](c.nodes["a"].Node, "secrets", keys, nil)
		fixture.Must(t, err)
		fixture.Must(t, sealed.Relay(c.nodes["b"].Node, "secrets"))
		writer, err := sealed.Attach[string](c.nodes["c"].Node, "secrets", keys, nil)
		fixture.Must(t, err)
		fixture.Must(t, deleter.Set(t.Context(), "old", "first"))
		time.Sleep(time.Second)

		c.net.Partition([]string{"c"})
		fixture.Must(t, writer.Set(t.Context(), "old", "late"))
		time.Sleep(time.Minute)
		fixture.Must(t, deleter.Set(t.Context(), "new", "v"))
		fixture.Must(t, deleter.Delete(t.Context(), "new"))
		fixture.Must(t, deleter.Delete(t.Context(), "old"))
		time.Sleep(pastRemoval)
		c.leave("a")
		time.Sleep(time.Minute)

		c.net.Heal()
		time.Sleep(time.Minute)
		for item, err := range writer.All() {
			t.Errorf("c has the deleted key %q, with the value %q and the error %v", item.Key, item.Value, err)
		}
	})
}

// A device is offline while its server restarts. It then syncs with another one.
func TestReserveForDevice(t *testing.T) {
	serve := gossip.SyncConfig{Client: true}
	poll := func(t *testing.T, server, device *fixture.Node) {
		errs, _ := connect(t.Context(), server, serve, device, gossip.SyncConfig{}, 0)
		awaitSync(t, errs)
	}

	for name, stop := range map[string]func(t *testing.T, server, device *fixture.Node){
		"crashes": func(t *testing.T, _, device *fixture.Node) { fixture.Must(t, device.Crash()) },
		"leaves":  func(t *testing.T, _, device *fixture.Node) { fixture.Must(t, device.Leave(t.Context())) },
		"leaves while connected": func(t *testing.T, server, device *fixture.Node) {
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			errs, _ := connect(ctx, server, gossip.SyncConfig{Live: true, Client: true}, device, gossip.SyncConfig{Live: true}, 0)
			time.Sleep(time.Minute)
			fixture.Must(t, device.Leave(t.Context()))
			<-errs
			<-errs
		},
	} {
		t.Run(name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				c := newJobCluster(t, "ab")
				dir := fixture.Dir(t.TempDir())
				device := fixture.StartAlone(t, "device", dir)
				poll(t, c.nodes["a"], device)
				stop(t, c.nodes["a"], device)
				time.Sleep(time.Second)

				c.nodes["device"] = fixture.StartAlone(t, "device", dir)
				c.writeThenDelete("device", "a")
				c.deploy("a")
				time.Sleep(pastRemoval)
				poll(t, c.nodes["b"], c.nodes["device"])
				c.mustStayDeletedAfter(0)
			})
		})
	}
}

// A device that is not a client stays excluded during a short visit, but sees the newer keys.
func TestReserveForVisitorThatIsNoClient(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := newHoldCluster(t, "ab", func(cfg *gossip.Config) { cfg.DeadMargin = 1 })
		c.nodes["device"] = fixture.StartAlone(t, "device")
		poll := func() {
			errs, _ := syncBoth(t.Context(), c.nodes["a"], c.nodes["device"], gossip.SyncConfig{})
			awaitSync(t, errs)
		}
		c.nodes["device"].Set(t, "note", "v")
		poll()
		time.Sleep(2 * pastRemoval)

		c.nodes["a"].Set(t, "job", "queued")
		poll()
		time.Sleep(time.Second)
		c.writeThenDelete("device", "a")
		time.Sleep(2 * pastRemoval)
		poll()
		c.mustStayDeletedAfter(0)
	})
}

//go:build long || race

package virtual

import (
	"errors"
	"fmt"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/memnet"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// wantRefused attaches a counter to the space "s", calls between, and checks that Attach or the
// writes return ErrModelType.
func wantRefused(t *testing.T, n *fixture.Node, between func()) {
	t.Helper()
	var c model.Counter
	err := n.Attach("s", &c)
	if errors.Is(err, gossip.ErrModelType) {
		return
	}
	fixture.Must(t, err)
	between()
	if err := c.Add(t.Context(), "k", 1); !errors.Is(err, gossip.ErrModelType) {
		t.Fatalf("Add on %s = %v, want ErrModelType", n.Name, err)
	}
}

// wantWorking checks that each node can write to its map, and that the others get the value.
func wantWorking(t *testing.T, nodes ...*fixture.Node) {
	t.Helper()
	for _, writer := range nodes {
		writer.Set(t, writer.Name, "works")
		for _, n := range nodes {
			fixture.Eventually(t, time.Minute, n.Name+" has the value of "+writer.Name, n.Has(writer.Name, "works"))
		}
	}
}

func TestNewNodeWithWrongType(t *testing.T) {
	nothing := func() {}
	anHour := func() { time.Sleep(time.Hour) }
	for name, tt := range map[string]struct{ beforeAttach, beforeWrite func() }{
		"write at once": {nothing, nothing},
		"write later":   {nothing, anHour},
		"attach later":  {anHour, nothing},
	} {
		for _, hasValues := range []bool{true, false} {
			t.Run(fmt.Sprint(name, ", values ", hasValues), func(t *testing.T) {
				bubble.Test(t, func(t *testing.T) {
					net, dirB, dirW := memnet.New(memnet.Config{}), t.TempDir(), t.TempDir()
					a, b := fixture.Start(t, net, "a"), fixture.Start(t, net, "b", fixture.Dir(dirB))
					if hasValues {
						a.Set(t, "k", "v")
					}
					time.Sleep(time.Minute)

					w := fixture.StartBare(t, net, "w", fixture.Dir(dirW))
					tt.beforeAttach()
					wantRefused(t, w, tt.beforeWrite)
					fixture.Must(t, w.Close())
					w = fixture.StartBare(t, net, "w", fixture.Dir(dirW))
					wantRefused(t, w, tt.beforeWrite)

					// Healthy nodes restart, with and without a directory, while w runs.
					fixture.Must(t, a.Close())
					a = fixture.Start(t, net, "a")
					fixture.Must(t, a.Synced(t.Context()))
					fixture.Must(t, b.Close())
					b = fixture.Start(t, net, "b", fixture.Dir(dirB))
					wantWorking(t, a, b)

					fixture.Must(t, w.Close())
					corrected := fixture.Start(t, net, "w", fixture.Dir(dirW))
					wantWorking(t, a, b, corrected)
					if hasValues && !corrected.Has("k", "v")() {
						t.Error("the first value is lost")
					}
					fixture.CheckInvariants(t, a, b, corrected)
				})
			})
		}
	}
}

// A node that only relays a space, or has the wrong type itself, tells a new node the right type.
func TestTypeOutlastsItsWriters(t *testing.T) {
	for _, isWrong := range []bool{true, false} {
		t.Run(fmt.Sprint("wrong ", isWrong), func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				net, dir := memnet.New(memnet.Config{}), t.TempDir()
				a := fixture.Start(t, net, "a")
				a.Set(t, "k", "v")
				start := func() *fixture.Node {
					n := fixture.StartBare(t, net, "r", fixture.Dir(dir))
					if isWrong {
						wantRefused(t, n, func() {})
					}
					return n
				}
				r := start()
				time.Sleep(time.Minute)
				fixture.Must(t, a.Leave(t.Context()))
				fixture.Must(t, r.Close())
				start()

				wantRefused(t, fixture.StartBare(t, net, "w"), func() {})
				h := fixture.Start(t, net, "h")
				wantWorking(t, h)
				fixture.Eventually(t, time.Minute, "h has the first value", h.Has("k", "v"))
			})
		})
	}
}

// A member knows the type of a space as soon as it has one of its values.
func TestTypeArrivesWithFirstValue(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		net := memnet.New(memnet.Config{})
		a, w := fixture.StartBare(t, net, "a"), fixture.StartBare(t, net, "w")
		time.Sleep(time.Minute)
		fixture.Must(t, a.Attach("s", &a.Map))
		a.Set(t, "k", "v")
		for len(w.Status().Spaces) == 0 {
			time.Sleep(time.Millisecond)
			synctest.Wait()
		}
		wantRefused(t, w, func() {})
	})
}

// A map takes the concurrent values of a register for versions of one value. It must not drop one,
// which would delete it on all nodes.
func TestWrongTypeDropsNothing(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		net, dir := memnet.New(memnet.Config{}), t.TempDir()
		a, b := fixture.StartBare(t, net, "a"), fixture.StartBare(t, net, "b")
		var atA, atB, corrected model.Register[string]
		fixture.Must(t, errors.Join(a.Attach("s", &atA), b.Attach("s", &atB)))
		time.Sleep(time.Minute)
		net.Partition([]string{"a"})
		fixture.Must(t, errors.Join(atA.Set(t.Context(), "k", "a"), atB.Set(t.Context(), "k", "b")))
		net.Heal()
		time.Sleep(time.Minute)

		net.Partition([]string{"a", "b"}) // so that Attach does not know the type
		w := fixture.Start(t, net, "w", fixture.Dir(dir))
		net.Heal()
		time.Sleep(time.Minute)
		if n := w.Map.Len(); n != 0 {
			t.Errorf("the rejected map has %d keys, want none", n)
		}
		fixture.CheckInvariants(t, w)
		fixture.Must(t, w.Close())
		fixture.Must(t, fixture.StartBare(t, net, "w", fixture.Dir(dir)).Attach("s", &corrected))
		time.Sleep(5 * time.Minute)
		for _, r := range []*model.Register[string]{&atA, &atB, &corrected} {
			if got := r.Values("k"); len(got) != 2 {
				t.Errorf("Values = %v, want both", got)
			}
		}
	})
}

// A new node first meets the side of a conflict that has another type. Its model is filled, and its
// watch is told, once it meets its own side.
func TestRejectedModelIsReinstated(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		net := memnet.New(memnet.Config{})
		a := fixture.Start(t, net, "a")
		a.Set(t, "k", "v")
		net.Partition([]string{"a"})
		var o firstWriteWins
		fixture.Must(t, fixture.StartBare(t, net, "w").Attach("s", &o))
		o.set(t, "other")
		net.Partition([]string{"a"}, []string{"w"}) // so that Attach does not know the type
		h := fixture.Start(t, net, "h")
		net.Partition([]string{"a"})
		time.Sleep(time.Minute)
		if err := h.Map.Set(t.Context(), "h", "v"); !errors.Is(err, gossip.ErrModelType) {
			t.Fatalf("Set = %v, want ErrModelType", err)
		}
		watched := make(chan struct{})
		go func() {
			for c := range h.Map.Watch(t.Context(), model.WatchConfig{}) {
				if c.Key == "k" {
					close(watched)
					return
				}
			}
		}()
		time.Sleep(time.Minute)

		net.Heal()
		fixture.Eventually(t, 5*time.Minute, "h has the value", h.Has("k", "v"))
		<-watched
		wantWorking(t, a, h)
		fixture.CheckInvariants(t, a, h)
	})
}

func TestDeviceWithWrongType(t *testing.T) {
	for name, hasValues := range map[string]bool{"values": true, "empty": false} {
		t.Run(name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				server, dir := fixture.StartAlone(t, "server"), t.TempDir()
				if hasValues {
					server.Set(t, "k", "v")
				}
				time.Sleep(time.Minute)
				start := func(name string, opts ...fixture.Option) *fixture.Node {
					return fixture.StartBare(t, memnet.New(memnet.Config{}), name, opts...)
				}
				visit := func(device *fixture.Node) <-chan error {
					errs, _ := connect(t.Context(), server, gossip.SyncConfig{Client: true}, device, gossip.SyncConfig{}, 0)
					return errs
				}

				device := start("device", fixture.Dir(dir))
				wantRefused(t, device, func() { awaitSync(t, visit(device)) })
				fixture.Must(t, device.Close())
				device = start("device", fixture.Dir(dir))
				wantRefused(t, device, func() { time.Sleep(time.Minute) })
				fixture.Must(t, device.Close())

				// A device that has written before its first sync is turned away.
				early := start("early")
				var c model.Counter
				fixture.Must(t, early.Attach("s", &c))
				fixture.Must(t, c.Add(t.Context(), "k", 1))
				errs := visit(early)
				for range 2 {
					if err := <-errs; !errors.Is(err, gossip.ErrModelType) {
						t.Errorf("Sync = %v, want ErrModelType", err)
					}
				}

				corrected := start("device", fixture.Dir(dir))
				fixture.Must(t, corrected.Attach("s", &corrected.Map))
				corrected.Set(t, "device", "v")
				server.Set(t, "server", "v")
				awaitSync(t, visit(corrected))
				if got, _ := server.Map.Get("k"); (got == "v") != hasValues || !server.Has("device", "v")() {
					t.Errorf("the server has %d keys, and k is %q", server.Map.Len(), got)
				}
			})
		})
	}
}

// An emptied space can get another type, even if the new program starts before the old one stops.
func TestEmptiedSpaceGetsAnotherType(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		net := memnet.New(memnet.Config{})
		a, r := fixture.Start(t, net, "a"), fixture.StartBare(t, net, "r")
		a.Set(t, "k", "v")
		net.Partition([]string{"a", "r"}) // so that Attach does not know the type
		n := fixture.StartBare(t, net, "n")
		var early, late, again model.Counter
		fixture.Must(t, n.Attach("s", &early))
		net.Heal()
		time.Sleep(time.Minute)
		a.Delete(t, "k")
		time.Sleep(10 * time.Minute)
		if err := early.Add(t.Context(), "k", 1); !errors.Is(err, gossip.ErrModelType) {
			t.Fatalf("Add while a has a map = %v, want ErrModelType", err)
		}

		fixture.Must(t, a.Detach("s"))
		time.Sleep(time.Minute)
		fixture.Must(t, early.Add(t.Context(), "k", 1))
		fixture.Must(t, errors.Join(r.Attach("s", &late), a.Attach("s", &again)))
		fixture.Must(t, errors.Join(late.Add(t.Context(), "k", 1), again.Add(t.Context(), "k", 1)))
		fixture.Eventually(t, time.Minute, "the counts are summed", func() bool { return early.Value("k") == 3 })
	})
}

// An end with many spaces lists their types only after the header.
func TestWrongTypeAmongManySpaces(t *testing.T) {
	for _, crowded := range [][]string{{"server"}, {"device"}, {"server", "device"}} {
		bubble.Test(t, func(t *testing.T) {
			server := fixture.StartAlone(t, "server")
			server.Set(t, "k", "v")
			device := fixture.StartBare(t, memnet.New(memnet.Config{}), "device")
			var c model.Counter
			fixture.Must(t, device.Attach("s", &c))
			fixture.Must(t, c.Add(t.Context(), "k", 1))

			nodes := map[string]*fixture.Node{"server": server, "device": device}
			for _, name := range crowded {
				for i := range 40 {
					var m model.Map[int]
					fixture.Must(t, nodes[name].Attach(strconv.Itoa(i), &m))
					fixture.Must(t, m.Set(t.Context(), "k", i))
				}
			}

			errs, _ := connect(t.Context(), server, gossip.SyncConfig{Client: true}, device, gossip.SyncConfig{}, 0)
			for range 2 {
				if err := <-errs; !errors.Is(err, gossip.ErrModelType) {
					t.Errorf("with many spaces on %v, Sync = %v, want ErrModelType", crowded, err)
				}
			}
		})
	}
}

// startRejected returns a node w that has a counter in an empty space, and a node whose map is
// rejected for that.
func startRejected(t *testing.T, net *memnet.Network) (w, rejected *fixture.Node) {
	t.Helper()
	w = fixture.StartBare(t, net, "w")
	fixture.Must(t, w.Attach("s", new(model.Counter)))
	time.Sleep(time.Minute)
	net.Partition([]string{"w"}) // so that Attach does not know the type
	rejected = fixture.Start(t, net, "rejected")
	net.Heal()
	time.Sleep(time.Minute)
	if err := rejected.Map.Set(t.Context(), "k", "v"); !errors.Is(err, gossip.ErrModelType) {
		t.Fatalf("Set while w has a counter = %v, want ErrModelType", err)
	}
	return w, rejected
}

// A rejected node does not pass on the type of an empty space after the type's last node has left.
func TestTypeOfEmptySpaceLeavesWithItsNodes(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		net := memnet.New(memnet.Config{})
		w, rejected := startRejected(t, net)
		fixture.Must(t, w.Leave(t.Context()))
		time.Sleep(time.Minute)

		wantWorking(t, fixture.Start(t, net, "new"), rejected)
	})
}

// A device whose values of another type have expired cannot reject the server's model.
func TestEmptiedDeviceWithWrongType(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		server := fixture.StartAlone(t, "server")
		device := fixture.StartBare(t, memnet.New(memnet.Config{}), "device")
		var c model.Counter
		fixture.Must(t, device.Attach("s", &c))
		fixture.Must(t, c.AddTTL(t.Context(), "k", 1, time.Second))
		time.Sleep(time.Minute)

		errs, _ := connect(t.Context(), server, gossip.SyncConfig{Client: true}, device, gossip.SyncConfig{}, 0)
		awaitSync(t, errs)
		time.Sleep(time.Minute)
		wantWorking(t, server)
	})
}

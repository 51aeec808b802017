//go:build long || race

package virtual

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/gossiptest"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/sealed"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/memnet"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// A repeatedCall is one node's view of a change that is made on one node, and then asked of
// another.
type repeatedCall struct {
	prepare func() error // creates the state to change
	first   func() error // makes the change or a part of it; if nil, repeat does
	repeat  func() error
	isDone  func() bool
}

// A switchboard is a custom model that writes only if a key lacks a value.
type switchboard struct{ hostedMap }

func (s *switchboard) turnOn(ctx context.Context, key string) error {
	return s.host.Write(ctx, true, func(tx *model.Tx) error {
		tx.RelyOn([]byte(key))
		if u := s.Find([]byte(key)); u == nil || u.IsTombstone() {
			tx.Put(model.Draft{Key: []byte(key)})
		}
		return nil
	})
}

func attachData[M any, P interface {
	*M
	model.Handle
}](t *testing.T, n *gossip.Node) P {
	m := P(new(M))
	fixture.Must(t, n.Attach("data", m))
	return m
}

// repeatedMapCall returns a change that turns the key k from "old" to "new".
func repeatedMapCall(t *testing.T, n *gossip.Node, edit func(*model.MapEdit[string]) error) repeatedCall {
	m := attachData[model.Map[string]](t, n)
	return repeatedCall{
		prepare: func() error { return m.Set(t.Context(), "k", "old") },
		first:   func() error { return m.Set(t.Context(), "k", "new") },
		repeat:  func() error { return m.Edit(t.Context(), edit) },
		isDone:  fixture.Has(m, "k", "new"),
	}
}

func repeatedSetCall(t *testing.T, n *gossip.Node, repeat func(*model.Set[string]) error) repeatedCall {
	m := attachData[model.Set[string]](t, n)
	return repeatedCall{
		prepare: func() error { return m.Add(t.Context(), "k", "x", "y") },
		first:   func() error { return m.Remove(t.Context(), "k", "x") },
		repeat:  func() error { return repeat(m) },
		isDone:  func() bool { return !m.Contains("k", "x") },
	}
}

var repeatedCalls = map[string]func(*testing.T, *gossip.Node) repeatedCall{
	"Map.Edit": func(t *testing.T, n *gossip.Node) repeatedCall {
		return repeatedMapCall(t, n, func(e *model.MapEdit[string]) error { return e.Set("k", "new") })
	},
	"Map.Edit that writes another key": func(t *testing.T, n *gossip.Node) repeatedCall {
		return repeatedMapCall(t, n, func(e *model.MapEdit[string]) error {
			if value, _ := e.Get("k"); value != "new" {
				return errors.New("the first change has not arrived")
			}
			return e.SetTTL("other", "new", 0)
		})
	},
	"Map.CompareAndSet": func(t *testing.T, n *gossip.Node) repeatedCall {
		m := attachData[model.Map[string]](t, n)
		return repeatedCall{
			prepare: func() error { return m.Set(t.Context(), "k", "old") },
			first:   func() error { return m.Set(t.Context(), "k", "new") },
			repeat:  func() error { return m.CompareAndSet(t.Context(), "k", "new", "new") },
			isDone:  fixture.Has(m, "k", "new"),
		}
	},
	"sealed.Map.Edit": func(t *testing.T, n *gossip.Node) repeatedCall {
		ring, err := sealed.NewKeyring(make([]byte, 32))
		fixture.Must(t, err)
		m, err := sealed.Attach[string](n, "data", ring, nil)
		fixture.Must(t, err)
		return repeatedCall{
			prepare: func() error { return m.Set(t.Context(), "k", "old") },
			repeat: func() error {
				return m.Edit(t.Context(), func(e *sealed.Edit[string]) error { return e.Set("k", "new") })
			},
			isDone: func() bool {
				value, _, _ := m.Get("k")
				return value == "new"
			},
		}
	},
	"Set.Remove": func(t *testing.T, n *gossip.Node) repeatedCall {
		return repeatedSetCall(t, n, func(m *model.Set[string]) error { return m.Remove(t.Context(), "k", "x") })
	},
	"Set.Remove of more elements": func(t *testing.T, n *gossip.Node) repeatedCall {
		return repeatedSetCall(t, n, func(m *model.Set[string]) error { return m.Remove(t.Context(), "k", "x", "y") })
	},
	"Set.Delete of the rest": func(t *testing.T, n *gossip.Node) repeatedCall {
		return repeatedSetCall(t, n, func(m *model.Set[string]) error { return m.Delete(t.Context(), "k") })
	},
	"Register.Delete": func(t *testing.T, n *gossip.Node) repeatedCall {
		m := attachData[model.Register[string]](t, n)
		return repeatedCall{
			prepare: func() error { return m.Set(t.Context(), "k", "old") },
			repeat:  func() error { return m.Delete(t.Context(), "k") },
			isDone:  func() bool { return len(m.Values("k")) == 0 },
		}
	},
	"Counter.Reset": func(t *testing.T, n *gossip.Node) repeatedCall {
		m := attachData[model.Counter](t, n)
		return repeatedCall{
			prepare: func() error { return m.Add(t.Context(), "k", 1) },
			repeat:  func() error { return m.Reset(t.Context(), "k") },
			isDone:  func() bool { return m.Value("k") == 0 },
		}
	},
	"Counter.Delete": func(t *testing.T, n *gossip.Node) repeatedCall {
		m := attachData[model.Counter](t, n)
		return repeatedCall{
			prepare: func() error { return m.Add(t.Context(), "k", 1) },
			repeat:  func() error { return m.Delete(t.Context(), "k") },
			isDone:  func() bool { return m.Len() == 0 },
		}
	},
	"List.Delete of the rest": func(t *testing.T, n *gossip.Node) repeatedCall {
		m := attachData[model.List[string]](t, n)
		return repeatedCall{
			prepare: func() error {
				return errors.Join(m.Append(t.Context(), "k", "x"), m.Append(t.Context(), "k", "y"))
			},
			first:  func() error { return m.Remove(t.Context(), "k", 0, 1) },
			repeat: func() error { return m.Delete(t.Context(), "k") },
			isDone: func() bool { return m.Len("k") == 0 },
		}
	},
	"Text.Delete": func(t *testing.T, n *gossip.Node) repeatedCall {
		m := attachData[model.Text](t, n)
		return repeatedCall{
			prepare: func() error { return m.Insert(t.Context(), "k", 0, "old") },
			repeat:  func() error { return m.Delete(t.Context(), "k") },
			isDone:  func() bool { return m.Len("k") == 0 },
		}
	},
	"Log.Truncate": func(t *testing.T, n *gossip.Node) repeatedCall {
		m := attachData[model.Log[string]](t, n)
		return repeatedCall{
			prepare: func() error { return m.Append(t.Context(), "old") },
			repeat:  func() error { return m.Truncate(t.Context(), 0) },
			isDone:  func() bool { return m.Len() == 0 },
		}
	},
	"custom model": func(t *testing.T, n *gossip.Node) repeatedCall {
		m := &switchboard{hostedMap{Map: new(model.Map[string])}}
		fixture.Must(t, n.Attach("data", m))
		return repeatedCall{
			prepare: func() error { return m.Delete(t.Context(), "k") },
			repeat:  func() error { return m.turnOn(t.Context(), "k") },
			isDone:  func() bool { return m.Len() == 1 },
		}
	},
}

var slowLink = memnet.Faults{MinDelay: 200 * time.Millisecond}

// ownVersion returns the latest version of the current incarnation of n.
func ownVersion(n *gossip.Node) uint64 {
	s := n.Status()
	return uint64(s.Vector.Version(s.Self))
}

// relyOnSpace makes a call that relies on a map, and writes nothing.
func relyOnSpace(t *testing.T, m *model.Map[string]) {
	t.Helper()
	fixture.Must(t, m.Edit(t.Context(), func(e *model.MapEdit[string]) error {
		e.Get("k")
		return nil
	}))
}

// Node a makes a change, and b is asked for it too. Node c hears from b long before it hears from
// a. A process covers its first reliance in another way than its later ones, so there are two
// rounds.
func TestRepeatedCallIsCovered(t *testing.T) {
	waits := map[string]func(ctx context.Context, b, c *gossip.Node) error{
		"Confirm": func(ctx context.Context, b, _ *gossip.Node) error { return b.Confirm(ctx, gossip.Live) },
		"Await":   func(ctx context.Context, b, c *gossip.Node) error { return c.Await(ctx, b.Token()) },
	}
	for name, open := range repeatedCalls {
		for waitName, wait := range waits {
			t.Run(name+"/"+waitName, func(t *testing.T) {
				bubble.Test(t, func(t *testing.T) {
					cluster := gossiptest.Start(t, "a", "b", "c")
					a, b, c := cluster.Node("a"), cluster.Node("b"), cluster.Node("c")
					onA, onB, onC := open(t, a), open(t, b), open(t, c)
					if onA.first == nil {
						onA.first = onA.repeat
					}
					cluster.Network.SetLink("a", "c", slowLink)

					for round := range 2 {
						fixture.Must(t, onA.prepare())
						cluster.Agree()
						fixture.Must(t, onA.first())
						fixture.Must(t, b.Await(t.Context(), a.Token()))
						fixture.Must(t, onB.repeat())
						fixture.Must(t, wait(within(t, 5*time.Second), b, c))
						if !onC.isDone() {
							t.Fatalf("in round %d, %s returned nil, but c lacks the change", round, waitName)
						}
					}
				})
			})
		}
	}
}

// startReliant starts the nodes a, b, and c, which agree that the key k is "old". Node b has
// already covered one reliance.
func startReliant(t *testing.T, opts ...fixture.Option) (net *memnet.Network, a, b, c *fixture.Node) {
	net = memnet.New(memnet.Config{})
	a = fixture.Start(t, net, "a", opts...)
	b = fixture.Start(t, net, "b", opts...)
	c = fixture.Start(t, net, "c", opts...)
	a.Set(t, "k", "old")
	fixture.Must(t, a.Confirm(within(t, time.Minute), 3))
	relyOnSpace(t, &b.Map)
	fixture.Must(t, b.Confirm(within(t, time.Minute), gossip.All))
	time.Sleep(time.Minute) // once rounds are rare, updates travel only over links
	return net, a, b, c
}

func wantUnconfirmed(t *testing.T, n *fixture.Node, copies gossip.Copies) {
	t.Helper()
	if err := n.Confirm(within(t, 2*time.Second), copies); !errors.Is(err, context.DeadlineExceeded) {
		t.Fatalf("Confirm = %v, although c is cut off and lacks the change; want a timeout", err)
	}
}

func TestRelianceWithSignatures(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		net, a, b, c := startReliant(t, fixture.Signed)
		net.SetLink("a", "c", slowLink)
		a.Delete(t, "k")
		fixture.Must(t, b.Await(t.Context(), a.Token()))
		relyOnSpace(t, &b.Map)
		fixture.Must(t, c.Await(within(t, 5*time.Second), b.Token()))
		if c.Map.Len() > 0 {
			t.Error("Await returned nil, but c shows the deleted key")
		}
		fixture.CheckInvariants(t, a, b, c)
	})
}

func TestRelianceOfShortenedEdit(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		net, a, b, c := startReliant(t)
		const keys = 2048
		setAll := func(e *model.MapEdit[string]) (err error) {
			for i := 0; i < keys && err == nil; i++ {
				err = e.Set(fmt.Sprint(i), "v")
			}
			return err
		}
		fixture.Must(t, b.Map.Edit(t.Context(), setAll))
		time.Sleep(time.Minute)

		net.SetLink("a", "c", slowLink)
		a.Set(t, "k", "new")
		fixture.Must(t, b.Await(t.Context(), a.Token()))
		before := ownVersion(b.Node)
		fixture.Must(t, b.Map.Edit(t.Context(), func(e *model.MapEdit[string]) error {
			return errors.Join(setAll(e), e.Set("k", "new"), e.Set("other", "new"))
		}))
		if got := ownVersion(b.Node) - before; got != 1 {
			t.Fatalf("the edit wrote %d updates, want it to leave out the unchanged ones", got)
		}
		fixture.Must(t, b.Confirm(within(t, 5*time.Second), gossip.All))
		if !c.Has("k", "new")() {
			t.Error("Confirm returned nil, but c lacks the value that the edit left out")
		}
	})
}

// Node b overwrites the latest update of a. That overwrite does not stand for the earlier update of
// a, on which b has relied.
func TestRelianceOnOverwrittenWriter(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		net, a, b, c := startReliant(t)
		net.SetLink("a", "c", slowLink)
		a.Set(t, "k", "new")
		a.Set(t, "other", "a")
		fixture.Must(t, b.Await(t.Context(), a.Token()))
		relyOnSpace(t, &b.Map)
		b.Set(t, "other", "b")
		fixture.Must(t, c.Await(within(t, 5*time.Second), b.Token()))
		if !c.Has("k", "new")() {
			t.Error("Await returned nil, but c lacks the change")
		}
	})
}

func TestRelianceOnCollectedDelete(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		net, a, b, c := startReliant(t, collectQuickly)
		net.Partition([]string{"a", "b"}, []string{"c"})
		a.Delete(t, "k")
		fixture.Must(t, b.Await(t.Context(), a.Token()))
		time.Sleep(time.Minute)
		fixture.Must(t, a.Retire(t.Context(), "c"))
		fixture.Eventually(t, time.Hour, "the collection", func() bool { return collected(b) })

		relyOnSpace(t, &b.Map)
		token := b.Token()
		if err := c.Await(within(t, time.Second), token); err == nil {
			t.Fatal("Await = nil, although c is cut off")
		}
		net.Heal()
		fixture.Must(t, c.Await(within(t, 5*time.Minute), token))
		if c.Map.Len() > 0 {
			t.Error("Await returned nil, but c shows the deleted key")
		}
		fixture.CheckInvariants(t, a, b, c)
	})
}

func TestRelianceSurvivesRestart(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		net, dir := memnet.New(memnet.Config{}), fixture.Dir(t.TempDir())
		a, b, c := fixture.Start(t, net, "a"), fixture.Start(t, net, "b", dir), fixture.Start(t, net, "c")
		a.Set(t, "k", "old")
		fixture.Must(t, a.Confirm(within(t, time.Minute), 3))
		net.Partition([]string{"a", "b"}, []string{"c"})
		a.Delete(t, "k")
		fixture.Must(t, b.Await(t.Context(), a.Token()))
		relyOnSpace(t, &b.Map)

		for range 2 {
			fixture.Must(t, b.Flush(t.Context()))
			b = restart(t, net, b, dir)
		}
		token := b.Token()
		if ownVersion(b.Node) == 0 {
			t.Error("the restarted node has forgotten that a call relied on the delete")
		}
		wantUnconfirmed(t, b, 3)
		net.Heal()
		fixture.Must(t, c.Await(within(t, time.Minute), token))
		if c.Map.Len() > 0 {
			t.Error("Await returned nil, but c shows the deleted key")
		}

		// The next process has nothing left to cover.
		fixture.Must(t, b.Flush(t.Context()))
		b = restart(t, net, b, dir)
		fixture.Must(t, b.Confirm(within(t, time.Minute), gossip.All))
		if got := ownVersion(b.Node); got != 0 {
			t.Errorf("Confirm used %d versions, want none", got)
		}
	})
}

var closeAndLeave = map[string]func(*gossip.Node) error{
	"Close": (*gossip.Node).Close,
	"Leave": func(n *gossip.Node) error { return n.Leave(context.Background()) },
}

func TestRelianceOfStoppingNode(t *testing.T) {
	for name, stop := range closeAndLeave {
		t.Run(name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				net := memnet.New(memnet.Config{})
				a, b := fixture.Start(t, net, "a"), fixture.Start(t, net, "b")
				a.Set(t, "k", "v")
				fixture.Must(t, a.Confirm(within(t, time.Minute), 2))
				net.SetLink("b", "a", memnet.Faults{MinDelay: 10 * time.Millisecond})
				relyOnSpace(t, &b.Map)
				token := b.Token()
				fixture.Must(t, stop(b.Node))
				fixture.Must(t, a.Await(within(t, time.Minute), token))
			})
		})
	}
}

// A device that has never written still delivers the versions that its tokens name.
func TestRelianceOfStoppingDevice(t *testing.T) {
	for name, stop := range closeAndLeave {
		t.Run(name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				server, device := fixture.StartAlone(t, "server"), fixture.StartAlone(t, "device")
				server.Set(t, "k", "v")
				near, far := net.Pipe()
				var streams sync.WaitGroup // their results depend on how the device stops
				defer streams.Wait()
				defer near.Close()
				streams.Go(func() { _ = server.Sync(t.Context(), far, gossip.SyncConfig{Live: true, Client: true}) })
				streams.Go(func() { _ = device.Sync(t.Context(), near, gossip.SyncConfig{Live: true}) })
				time.Sleep(time.Minute) // once rounds are rare, only the stop causes an exchange

				relyOnSpace(t, &device.Map)
				token := device.Token()
				fixture.Must(t, stop(device.Node))
				fixture.Must(t, server.Await(within(t, time.Minute), token))
			})
		})
	}
}

func TestRelianceIsNotALostWrite(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		server, device := fixture.StartAlone(t, "server"), fixture.StartAlone(t, "device")
		server.Set(t, "k", "v")
		visitAsClient(t, device, server)

		relyOnSpace(t, &device.Map)
		device.Token()
		if err := device.Close(); err != nil {
			t.Errorf("Close = %v, although the offline device has written nothing", err)
		}
	})
}

// The members retire b while it is cut off, so its versions since then don't count.
func TestRelianceSurvivesRetirement(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		net, a, b, c := startReliant(t)
		d, e := fixture.Start(t, net, "d"), fixture.Start(t, net, "e")
		fixture.Eventually(t, time.Minute, "agreement", fixture.Agree(a, b, c, d, e))
		net.Partition([]string{"a", "b"}, []string{"c", "d", "e"})
		a.Delete(t, "k")
		fixture.Must(t, b.Await(t.Context(), a.Token()))
		relyOnSpace(t, &b.Map)
		wantUnconfirmed(t, b, 3)
		fixture.Must(t, a.Crash())

		time.Sleep(time.Minute)
		fixture.Must(t, c.Retire(t.Context(), "b"))
		before := b.Status().Self
		net.Heal()
		fixture.Eventually(t, time.Minute, "a new incarnation", func() bool { return b.Status().Self != before })
		if ownVersion(b.Node) == 0 {
			t.Error("the new incarnation does not cover the delete")
		}
		fixture.Must(t, b.Confirm(within(t, time.Minute), gossip.Live))
		if c.Map.Len() > 0 {
			t.Error("Confirm returned nil, but c shows the deleted key")
		}
		fixture.CheckInvariants(t, b, c, d, e)
	})
}

// Reliance costs a version only if Confirm or Token needs one, so nodes that answer each change
// with an edit and a token come to rest.
func TestRelianceUsesFewVersions(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		_, a, b, c := startReliant(t)
		wantUsed := func(what string, want uint64, f func()) {
			t.Helper()
			before := ownVersion(b.Node)
			f()
			if got := ownVersion(b.Node) - before; got != want {
				t.Errorf("%s used %d versions, want %d", what, got, want)
			}
		}
		relyAndCover := func() {
			relyOnSpace(t, &b.Map)
			b.Token()
		}

		wantUsed("a token without a foreign change", 0, relyAndCover)
		a.Set(t, "k", "new")
		synctest.Wait()
		wantUsed("an edit of the key that it reads, with a token", 1, func() {
			fixture.Must(t, b.Map.Edit(t.Context(), func(e *model.MapEdit[string]) error {
				value, _ := e.Get("k")
				return e.Set("k", value+"er")
			}))
			b.Token()
		})
		wantUsed("a token after reading its own key", 0, relyAndCover)
		synctest.Wait()
		a.Set(t, "k", "newest")
		synctest.Wait()
		wantUsed("an edit without a token", 0, func() { relyOnSpace(t, &b.Map) })
		wantUsed("a token after a foreign change", 1, relyAndCover)
		wantUsed("another token", 0, relyAndCover)

		onA, onB := attachData[model.Set[string]](t, a.Node), attachData[model.Set[string]](t, b.Node)
		wantUsed("a token after relying on a space without other writers", 0, func() {
			fixture.Must(t, onB.Delete(t.Context(), "k"))
			b.Token()
		})
		fixture.Must(t, onA.Add(t.Context(), "k", "x", "y"))
		synctest.Wait()
		fixture.Must(t, onB.Remove(t.Context(), "k", "x"))
		wantUsed("a token after repeating its own removal", 0, func() {
			fixture.Must(t, onB.Remove(t.Context(), "k", "x", "never added"))
			b.Token()
		})
		fixture.CheckInvariants(t, a, b, c)
	})
}

// If the members already have the change, covering it takes no longer than confirming a write.
func TestRelianceIsConfirmedOverLinks(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		net, a, b, _ := startReliant(t)
		const delay = 5 * time.Millisecond
		for _, link := range [][2]string{{"b", "c"}, {"c", "b"}} {
			net.SetLink(link[0], link[1], memnet.Faults{MinDelay: delay})
		}

		for i := range 20 {
			a.Set(t, "k", fmt.Sprint(i))
			fixture.Must(t, a.Confirm(t.Context(), gossip.All))
			relyOnSpace(t, &b.Map)
			start := time.Now()
			fixture.Must(t, b.Confirm(t.Context(), gossip.All))
			if took := time.Since(start); took > 3*delay {
				t.Fatalf("Confirm %d took %v, want one round trip of %v", i, took, 2*delay)
			}
		}
	})
}

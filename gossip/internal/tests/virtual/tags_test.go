//go:build long || race

package virtual

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/memnet"
)

func withRole(role string) fixture.Option {
	return func(c *gossip.Config) { c.Tags = map[string]string{"role": role} }
}

// profileOf describes a member's tags and readiness.
func profileOf(m gossip.Member) string {
	var words []string
	for _, name := range slices.Sorted(maps.Keys(m.Tags)) {
		words = append(words, name+"="+m.Tags[name])
	}
	if m.Ready {
		words = append(words, "ready")
	}
	if m.Draining {
		words = append(words, "draining")
	}
	return strings.Join(words, " ")
}

// entryOf returns the entry for a member in the list of n.
func entryOf(n *fixture.Node, name string) gossip.Member {
	for _, m := range n.Members() {
		if m.Name == name {
			return m
		}
	}
	return gossip.Member{}
}

func awaitProfile(t *testing.T, n *fixture.Node, name, want string) {
	t.Helper()
	fixture.Eventually(t, time.Minute, fmt.Sprintf("%s has %q", name, want), func() bool { return profileOf(entryOf(n, name)) == want })
}

func namesOf(members []gossip.Member) (names []string) {
	for _, m := range members {
		names = append(names, m.Name)
	}
	return names
}

// startReady starts nodes that all know each other to be ready.
func startReady(t *testing.T, net *memnet.Network, names ...string) (nodes []*fixture.Node) {
	for _, name := range names {
		n := fixture.Start(t, net, name)
		fixture.Must(t, n.SetReady(t.Context(), true))
		nodes = append(nodes, n)
	}
	fixture.Eventually(t, time.Minute, "all are ready", fixture.All(nodes, func(n *fixture.Node) bool {
		return len(n.ReadyOwners("key", len(names), nil)) == len(names)
	}))
	return nodes
}

// Each change is an event, and leaves the other properties and the metadata alone.
func TestTagsAndReadinessChange(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		net, ctx := memnet.New(memnet.Config{}), t.Context()
		a, b := fixture.Start(t, net, "a"), fixture.Start(t, net, "b", withRole("db"), withMetadata("opaque"))
		awaitProfile(t, a, "b", "role=db")
		steps := []struct {
			do   func() error
			want string
		}{
			{func() error { return nil }, "role=db"},
			{func() error { return b.SetReady(ctx, true) }, "role=db ready"},
			{func() error { return b.SetTags(ctx, map[string]string{"role": "web", "é": ""}) }, "role=web é= ready"},
			{func() error { return b.SetReady(ctx, false) }, "role=web é="},
			{func() error { return b.Drain(ctx) }, "role=web é= draining"},
			{func() error { return b.SetReady(ctx, true) }, "role=web é= ready draining"},
			{func() error { return b.SetTags(ctx, nil) }, "ready draining"},
		}
		limited, cancel := context.WithTimeout(ctx, time.Minute)
		defer cancel()
		for e := range a.MemberEvents(limited) {
			if e.Name != "b" {
				continue
			}
			if got, own := profileOf(e.Member), profileOf(entryOf(b, "b")); got != steps[0].want || own != got || string(e.Metadata) != "opaque" {
				t.Fatalf("the event has %q and metadata %q, and b itself has %q; want %q", got, e.Metadata, own, steps[0].want)
			}
			clear(e.Tags) // the map is the caller's
			if steps = steps[1:]; len(steps) == 0 {
				break
			}
			fixture.Must(t, steps[0].do())
		}
		if len(steps) > 0 {
			t.Errorf("no event has %q", steps[0].want)
		}
		before := b.Status().Stats.UpdatesWritten
		fixture.Must(t, errors.Join(b.SetReady(ctx, true), b.Drain(ctx), b.SetTags(ctx, map[string]string{})))
		if s := b.Status(); s.Stats.UpdatesWritten != before || len(s.Spaces) != 1 {
			t.Errorf("calls that change nothing made %d writes, and Status lists %v; want no writes and one space", s.Stats.UpdatesWritten-before, s.Spaces)
		}
	})
}

func TestConcurrentChangesOfTagsAndReadiness(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		net, ctx := memnet.New(memnet.Config{}), t.Context()
		a, b := fixture.Start(t, net, "a"), fixture.Start(t, net, "b", withRole("old"), fixture.Dir(t.TempDir()))
		var errs [3]error
		var calls sync.WaitGroup
		calls.Go(func() { errs[0] = b.SetReady(ctx, true) })
		calls.Go(func() { errs[1] = b.SetTags(ctx, map[string]string{"role": "new"}) })
		calls.Go(func() { errs[2] = b.Drain(ctx) })
		calls.Wait()
		fixture.Must(t, errors.Join(errs[:]...))
		awaitProfile(t, a, "b", "role=new ready draining")
	})
}

func TestInvalidTags(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		n := fixture.StartAlone(t, "a", withRole("db"))
		for want, tags := range map[string]map[string]string{
			"has no name":     {"": "x"},
			"not valid UTF-8": {"role": "\xff"},
			"1048576":         {"role": strings.Repeat("x", 1<<20)},
		} {
			err := gossip.Config{Name: "a", Tags: tags}.Validate()
			if err == nil || !strings.Contains(err.Error(), "Config.Tags") || !strings.Contains(err.Error(), want) {
				t.Errorf("Validate returns %v, want an error about Config.Tags with %q", err, want)
			}
			if err := n.SetTags(t.Context(), tags); err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("SetTags returns %v, want an error with %q", err, want)
			}
		}
		if got := profileOf(entryOf(n, "a")); got != "role=db" {
			t.Errorf("after the errors, the node has %q, want role=db", got)
		}
	})
}

// No node ever attributes the tags or the readiness of a process to its successor.
func TestRestartForgetsTagsAndReadiness(t *testing.T) {
	for _, stored := range []bool{false, true} {
		for _, draining := range []bool{false, true} {
			bubble.Test(t, func(t *testing.T) {
				net, dir, ctx := memnet.New(memnet.Config{}), fixture.Dir(""), t.Context()
				if stored {
					dir = fixture.Dir(t.TempDir())
				}
				a, b := fixture.Start(t, net, "a"), fixture.Start(t, net, "b", dir, withRole("old"))
				fixture.Must(t, b.SetReady(ctx, true))
				awaitProfile(t, a, "b", "role=old ready")
				if draining {
					fixture.Must(t, b.Drain(ctx))
				}
				b = restart(t, net, b, dir)
				process := entryOf(b, "b").Incarnation
				for range 1000 {
					for _, n := range []*fixture.Node{a, b} {
						if m := entryOf(n, "b"); m.Incarnation == process && profileOf(m) != "" {
							t.Fatalf("stored = %t, draining = %t: the new process has %q", stored, draining, profileOf(m))
						}
					}
					time.Sleep(10 * time.Millisecond)
				}
				fixture.Must(t, b.SetReady(ctx, true))
				awaitProfile(t, a, "b", "ready")
			})
		}
	}
}

// A member's tags and readiness return with it, even after the others have deleted them.
func TestFailedMemberIsNotReady(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		net := memnet.New(memnet.Config{})
		nodes := startReady(t, net, "a", "b", "c")
		fixture.Must(t, nodes[2].SetTags(t.Context(), map[string]string{"role": "db"}))
		for _, outage := range []time.Duration{time.Minute, 30 * time.Minute} {
			awaitProfile(t, nodes[0], "c", "role=db ready")
			net.Partition([]string{"c"})
			time.Sleep(outage)
			if got, own := profileOf(entryOf(nodes[0], "c")), profileOf(entryOf(nodes[2], "c")); got != "" || own != "role=db ready" {
				t.Errorf("after %v apart, a sees c as %q, and c itself as %q", outage, got, own)
			}
			net.Partition()
		}
		awaitProfile(t, nodes[0], "c", "role=db ready")
	})
}

// ReadyOwners gives what Owners would in a cluster of only the members that qualify.
func TestReadyOwners(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		full, qualified, ctx := memnet.New(memnet.Config{}), memnet.New(memnet.Config{}), t.Context()
		var n, oracle *fixture.Node
		for i, kind := range []string{"cache", "starting", "cache", "db", "cache", "draining", "cache", "cache", "db"} {
			name, zone := fmt.Sprint("n", i), func(c *gossip.Config) { c.Zone = fmt.Sprint("zone", i%3) }
			n = fixture.Start(t, full, name, zone, withRole(map[bool]string{false: "cache", true: "db"}[kind == "db"]))
			fixture.Must(t, n.SetReady(ctx, kind != "starting"))
			switch kind {
			case "draining":
				fixture.Must(t, n.Drain(ctx))
			case "cache":
				oracle = fixture.Start(t, qualified, name, zone)
			}
		}
		fixture.Eventually(t, time.Minute, "all members are known", func() bool {
			return len(n.Owners("", 99)) == 9 && len(n.ReadyOwners("", 99, nil)) == 7 && len(oracle.Owners("", 99)) == 5
		})
		isCache := func(m gossip.Member) bool { return m.Tags["role"] == "cache" }
		for i := range 200 {
			key, count := fmt.Sprint("key", i), i%8-1
			if got, want := namesOf(n.ReadyOwners(key, count, isCache)), namesOf(oracle.Owners(key, count)); !slices.Equal(got, want) {
				t.Errorf("ReadyOwners(%q, %d) = %v, want %v", key, count, got, want)
			}
			if got, want := namesOf(n.ReadyOwnersAcrossZones(key, count, isCache)), namesOf(oracle.OwnersAcrossZones(key, count)); !slices.Equal(got, want) {
				t.Errorf("ReadyOwnersAcrossZones(%q, %d) = %v, want %v", key, count, got, want)
			}
		}
		if got := oracle.ReadyOwners("key", 1, nil); got != nil {
			t.Errorf("ReadyOwners = %v in a cluster where no member is ready", got)
		}
	})
}

func TestSetReadyWaitsForSynced(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		net := memnet.New(memnet.Config{})
		fixture.Start(t, net, "a").Set(t, "k", "v")
		net.SetFaults(memnet.Faults{Loss: 1, Streams: true})
		b := fixture.Start(t, net, "b")
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		if err := b.SetReady(ctx, true); !errors.Is(err, context.DeadlineExceeded) || entryOf(b, "b").Ready {
			t.Fatalf("SetReady returns %v on a node without data, which is then %q", err, profileOf(entryOf(b, "b")))
		}
		net.SetFaults(memnet.Faults{})
		if err := b.SetReady(t.Context(), true); err != nil || !b.Has("k", "v")() {
			t.Errorf("SetReady returns %v, and the node has its data: %t", err, b.Has("k", "v")())
		}
	})
}

// When Drain returns, no live member chooses the node, however slow or lossy the network is.
func TestDrainWaitsForLiveMembers(t *testing.T) {
	for _, crash := range []string{"none", "just now", "detected"} {
		for _, faults := range []memnet.Faults{{}, {MinDelay: 100 * time.Millisecond, MaxDelay: 900 * time.Millisecond}, {Loss: 0.5, Streams: true}} {
			bubble.Test(t, func(t *testing.T) {
				net := memnet.New(memnet.Config{})
				nodes := startReady(t, net, "a", "b", "c", "d", "e")
				if crash != "none" {
					fixture.Must(t, nodes[4].Close())
					nodes = nodes[:4]
				}
				if crash == "detected" {
					fixture.Eventually(t, time.Minute, "e has failed", func() bool { return entryOf(nodes[0], "e").State == transport.Failed })
				}
				net.SetFaults(faults)
				ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute) // less than RemoveAfter
				defer cancel()
				fixture.Must(t, nodes[0].Drain(ctx))
				for i, n := range nodes {
					if ready, all := namesOf(n.ReadyOwners("key", 5, nil)), namesOf(n.Owners("key", 5)); slices.Contains(ready, "a") || !slices.Contains(all, "a") {
						t.Errorf("crash %s, %+v: node %d has the ready owners %v and the owners %v; want a only among the latter", crash, faults, i, ready, all)
					}
				}
				nodes[0].Set(t, "k", "a draining node still writes")
			})
		}
	}
}

func TestDrainNamesMembersThatDoNotAnswer(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		net := memnet.New(memnet.Config{})
		nodes := startReady(t, net, "a", "b", "c")
		a := nodes[0]
		fixture.Must(t, nodes[2].Close())
		fixture.Eventually(t, time.Minute, "c has failed", func() bool { return entryOf(a, "c").State == transport.Failed })
		net.SetFaults(memnet.Faults{Loss: 1, Streams: true})
		ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
		defer cancel()
		err := a.Drain(ctx)
		if short, ok := errors.AsType[*gossip.ConfirmError](err); !ok || !slices.Equal(short.Lacking, []string{"b"}) || !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("Drain returns %v, want a ConfirmError for b and the deadline", err)
		}
		time.AfterFunc(time.Second, func() { _ = a.Close() })
		if err := a.Drain(t.Context()); !errors.Is(err, gossip.ErrClosed) {
			t.Errorf("Drain returns %v if the node is closed meanwhile, want %v", err, gossip.ErrClosed)
		}
	})
}

func TestDrainAlone(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		n := fixture.StartAlone(t, "a")
		start := time.Now()
		if err := n.Drain(t.Context()); err != nil || time.Since(start) > 10*time.Millisecond {
			t.Errorf("Drain returns %v after %v, want nil at once", err, time.Since(start))
		}
	})
}

//go:build long || race

package virtual

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/signing"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/memnet"
)

// Relayed updates keep their signatures, even after the author has left and the relay has restarted
// from its store.
func TestSigned(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		net, dir := memnet.New(memnet.Config{}), t.TempDir()
		a, b := fixture.Start(t, net, "a", fixture.Signed), fixture.Start(t, net, "b", fixture.Signed, fixture.Dir(dir))
		for i := range 300 {
			a.Set(t, fmt.Sprint("key ", i), "of a")
		}
		fixture.Eventually(t, 10*time.Second, "b has all keys", fixture.HaveLen(300, b))
		b.Set(t, "key 7", "of b")
		fixture.Eventually(t, 10*time.Second, "a has the write", a.Has("key 7", "of b"))
		fixture.Must(t, a.Leave(t.Context()))
		fixture.Must(t, b.Close())
		b = fixture.Start(t, net, "b", fixture.Signed, fixture.Metered, fixture.Dir(dir))
		c := fixture.Start(t, net, "c", fixture.Signed, fixture.Metered)
		fixture.Eventually(t, 10*time.Second, "c has all keys", func() bool {
			return maps.Equal(maps.Collect(c.Map.All()), maps.Collect(b.Map.All())) && c.Map.Len() == 300
		})
		if n := b.RejectedFrom(t, "a") + c.RejectedFrom(t, "b"); n > 0 {
			t.Errorf("%d updates were rejected, want none", n)
		}
	})
}

// keyDirectory returns a directory with the keys of some nodes, and an option that makes a node use it.
func keyDirectory(t *testing.T, nodes ...string) (string, fixture.Option) {
	t.Helper()
	dir := t.TempDir()
	for _, node := range nodes {
		fixture.PublishKeys(t, dir, node, fixture.PrivateKey(node))
	}
	return dir, func(c *gossip.Config) {
		keys, err := signing.Folder(dir)
		fixture.Must(t, err)
		c.Sign, c.Verify = signing.Key(fixture.PrivateKey(c.Name)), keys.Verify
		c.Reload = map[string]func() error{"signing": keys.Reload}
	}
}

// A removed key stops working on connections that are already open, even if another file is broken.
func TestSigningKeyRemoved(t *testing.T) {
	for _, over := range []string{"link", "stream"} {
		t.Run(over, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				dir, fromDir := keyDirectory(t, "amy", "bob")
				net := memnet.New(memnet.Config{})
				amy := fixture.Start(t, net, "amy", fixture.Signed)
				if over == "stream" {
					net = memnet.New(memnet.Config{})
				}
				bob := fixture.Start(t, net, "bob", fromDir, fixture.Metered)
				if over == "stream" {
					ctx, cancel := context.WithCancel(t.Context())
					errs, _ := connect(ctx, amy, gossip.SyncConfig{Live: true}, bob, gossip.SyncConfig{Live: true}, 0)
					defer awaitCanceled(t, errs)
					defer cancel()
				}
				amy.Set(t, "k", "before")
				fixture.Eventually(t, time.Minute, "bob has the first write", bob.Has("k", "before"))

				broken := filepath.Join(dir, "carol.pub")
				fixture.Must(t, errors.Join(os.WriteFile(broken, []byte("no key"), 0o600), os.Remove(filepath.Join(dir, "amy.pub"))))
				time.Sleep(15 * time.Second) // the documented bound
				if got := bob.Status().FailedReloads; len(got) != 1 || got[0].Source != "signing" || !strings.Contains(got[0].Cause, broken) {
					t.Errorf("FailedReloads: %v, want the source signing and %s", got, broken)
				}
				amy.Set(t, "k", "after")
				time.Sleep(time.Minute)
				if got, _ := bob.Map.Get("k"); got != "before" || bob.RejectedFrom(t, "amy") == 0 {
					t.Errorf("bob has %q and refused %d updates, want the first write and a refusal", got, bob.RejectedFrom(t, "amy"))
				}

				fixture.PublishKeys(t, dir, "amy", fixture.PrivateKey("amy"))
				fixture.Must(t, errors.Join(os.Remove(broken), bob.Reload(t.Context())))
				fixture.Eventually(t, time.Minute, "bob has the second write once the key is back", bob.Has("k", "after"))
			})
		})
	}
}

// Nodes keep what a key signed before its removal. A new node gets those keys once they are rewritten.
func TestUpdatesOfRemovedKey(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		dir, fromDir := keyDirectory(t, "amy", "bob", "carol")
		net := memnet.New(memnet.Config{})
		amy, bob := fixture.Start(t, net, "amy", fromDir), fixture.Start(t, net, "bob", fromDir)
		bob.Set(t, "of bob", "v")
		amy.Set(t, "of amy", "v")
		fixture.Eventually(t, time.Minute, "bob has amy's write", bob.Has("of amy", "v"))
		fixture.Must(t, amy.Close())
		fixture.Must(t, os.Remove(filepath.Join(dir, "amy.pub")))
		carol := fixture.Start(t, net, "carol", fromDir)
		time.Sleep(time.Minute)
		if !bob.Has("of amy", "v")() {
			t.Error("bob lost the update that it had accepted")
		}
		if _, ok := carol.Map.Get("of amy"); ok || !carol.Has("of bob", "v")() || carol.Status().Pending == 0 {
			t.Errorf("carol has %d keys and %d pending updates, want only bob's key and some pending", carol.Map.Len(), carol.Status().Pending)
		}
		bob.Set(t, "of amy", "v")
		fixture.Eventually(t, 5*time.Minute, "carol has the rewritten key, and lacks nothing", func() bool {
			s := carol.Status()
			return carol.Has("of amy", "v")() && s.Clean && s.Pending == 0
		})
	})
}

// A node that restarts with a new MayWrite applies it to its stored updates, and then agrees with
// its peers.
func TestPermissionsChangeOnRestart(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		net, dir := memnet.New(memnet.Config{}), t.TempDir()
		rule := func(names string) func(c *gossip.Config) {
			return func(c *gossip.Config) {
				c.MayWrite = func(node, _ string, _ time.Time) bool { return strings.Contains(names, node) }
			}
		}
		stored := fixture.Dir(dir)
		a, b := fixture.Start(t, net, "a", rule("a")), fixture.Start(t, net, "b", stored, rule("ab"))
		a.Set(t, "k", "a's")
		fixture.Eventually(t, time.Minute, "b has the write", b.Has("k", "a's"))
		b.Set(t, "k", "b's")
		b.Set(t, "l", "b's")
		fixture.Eventually(t, time.Minute, "a rejects the writes of b", func() bool { return a.Status().Stats.Unauthorized >= 2 })
		b = restart(t, net, b, stored, rule("a"))
		fixture.Eventually(t, time.Minute, "b shows the same as a", func() bool { return b.Has("k", "a's")() && b.Map.Len() == 1 })
		before := a.Status().Stats.Mismatches
		time.Sleep(time.Minute)
		if n := a.Status().Stats.Mismatches - before; n > 0 || !b.Status().Clean {
			t.Errorf("got %d mismatches in a minute and Clean = %t on b, want 0 and true", n, b.Status().Clean)
		}
	})
}

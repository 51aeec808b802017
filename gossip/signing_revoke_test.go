package gossip

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/signing"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/memnet"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// keyDirectory returns a directory with the keys of some nodes, and an option that makes a node use it.
func keyDirectory(t *testing.T, nodes ...string) (string, func(*Config)) {
	t.Helper()
	dir := t.TempDir()
	for _, node := range nodes {
		publish(t, dir, node, keyOf(node))
	}
	return dir, func(c *Config) {
		keys, err := signing.Folder(dir)
		if err != nil {
			t.Fatal(err)
		}
		c.Sign, c.Verify = signing.Key(keyOf(c.Name)), keys.Verify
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
				amy := startOn(t, net, "amy", signed)
				if over == "stream" {
					net = memnet.New(memnet.Config{})
				}
				bob := startOn(t, net, "bob", fromDir)
				if over == "stream" {
					ctx, cancel := context.WithCancel(t.Context())
					errs, _ := connect(ctx, amy, SyncConfig{Live: true}, bob, SyncConfig{Live: true}, 0)
					defer stopped(t, errs)
					defer cancel()
				}
				set(t, &amy.m, "k", "before")
				eventually(t, time.Minute, "bob has the first write", has(&bob.m, "k", "before"))

				broken := filepath.Join(dir, "carol.pub")
				if err := errors.Join(os.WriteFile(broken, []byte("no key"), 0o600), os.Remove(filepath.Join(dir, "amy.pub"))); err != nil {
					t.Fatal(err)
				}
				time.Sleep(15 * time.Second) // virtual time; the documented bound
				if got := bob.Status().FailedReloads; len(got) != 1 || got[0].Source != "signing" || !strings.Contains(got[0].Cause, broken) {
					t.Errorf("FailedReloads: %v, want the source signing and %s", got, broken)
				}
				set(t, &amy.m, "k", "after")
				time.Sleep(time.Minute) // virtual time
				if got, _ := bob.m.Get("k"); got != "before" || bob.refusedFrom("amy") == 0 {
					t.Errorf("bob has %q and refused %d updates, want the first write and a refusal", got, bob.refusedFrom("amy"))
				}

				publish(t, dir, "amy", keyOf("amy"))
				if err := errors.Join(os.Remove(broken), bob.Reload(t.Context())); err != nil {
					t.Fatal(err)
				}
				eventually(t, time.Minute, "bob has the second write once the key is back", has(&bob.m, "k", "after"))
			})
		})
	}
}

// A signature that was accepted once is checked again after its key is removed.
func TestAcceptedSignatureExpires(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		var removed atomic.Bool
		amy := startOn(t, memnet.New(memnet.Config{}), "amy", signed)
		bob := startOn(t, memnet.New(memnet.Config{}), "bob", signed, func(c *Config) {
			c.Verify = func(node string, message, signature []byte) error {
				if removed.Load() {
					return signing.ErrUnknown
				}
				return verifies(node, message, signature)
			}
		})
		u := &model.Update{Dot: clock.Dot{Replica: amy.Status().Self, Version: 1}, Space: "s", Key: []byte("k")}
		amy.author.ProveEach([]*model.Update{u})
		v := newVerifier(bob.Node)
		accepted := func() bool {
			received := &model.Update{Dot: u.Dot, Space: u.Space, Key: u.Key}
			received.SetValue(u.Proof(), u.ProofSize())
			m := &engine.Message{Batches: []engine.Batch{{Replica: u.Replica, Through: 1, Updates: []*model.Update{received}}}}
			v.sift(m)
			return len(m.Batches) == 1
		}
		if !accepted() {
			t.Fatal("the update was refused before the key was removed")
		}
		removed.Store(true)
		for range 6 { // in constant use
			time.Sleep(time.Second) // virtual time
			accepted()
		}
		if accepted() {
			t.Error("the update is still accepted 6 seconds after the key was removed")
		}
	})
}

// Nodes keep what a key signed before its removal. A new node gets those keys once they are rewritten.
func TestUpdatesOfRemovedKey(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		dir, fromDir := keyDirectory(t, "amy", "bob", "carol")
		net := memnet.New(memnet.Config{})
		amy, bob := startOn(t, net, "amy", fromDir), startOn(t, net, "bob", fromDir)
		set(t, &bob.m, "of bob", "v")
		set(t, &amy.m, "of amy", "v")
		eventually(t, time.Minute, "bob has amy's write", has(&bob.m, "of amy", "v"))
		kill(t, amy)
		if err := os.Remove(filepath.Join(dir, "amy.pub")); err != nil {
			t.Fatal(err)
		}
		carol := startOn(t, net, "carol", fromDir)
		time.Sleep(time.Minute) // virtual time
		if !has(&bob.m, "of amy", "v")() {
			t.Error("bob lost the update that it had accepted")
		}
		if _, ok := carol.m.Get("of amy"); ok || !has(&carol.m, "of bob", "v")() || carol.Status().Pending == 0 {
			t.Errorf("carol has %d keys and %d pending updates, want only bob's key and some pending", carol.m.Len(), carol.Status().Pending)
		}
		set(t, &bob.m, "of amy", "v")
		eventually(t, 5*time.Minute, "carol has the rewritten key, and lacks nothing", func() bool {
			s := carol.Status()
			return has(&carol.m, "of amy", "v")() && s.Clean && s.Pending == 0
		})
	})
}

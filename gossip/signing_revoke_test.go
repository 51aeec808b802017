package gossip

import (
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

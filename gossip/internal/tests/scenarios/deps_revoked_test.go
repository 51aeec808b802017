//go:build long || race

package scenarios

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
)

// trustAllBut makes a node sign its updates, and reject those of one node.
func trustAllBut(revoked string) fixture.Option {
	return func(c *gossip.Config) {
		c.Sign = func([]byte) []byte { return []byte("signed") }
		c.Verify = func(node string, _, _ []byte) error {
			if node == revoked {
				return errors.New("the key is revoked")
			}
			return nil
		}
	}
}

// A new node rejects the updates of a departed writer whose key was revoked, although its peers
// keep them. It must still get the other writers' updates.
func TestDepsWithRevokedWriter(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		const count = 10
		c := startOpCluster(t, 3, trustAllBut(""))
		writeInTurns(t, c.logs[2:], 1, opSize, onLast)
		c.logs[0].wantInOrder(t, 1)
		writeInTurns(t, c.logs[:1], count, opSize, onLast)
		c.logs[1].wantInOrder(t, 1+count)
		must(t, c.nodes[2].Leave(t.Context()))

		n := fixture.Start(t, c.net, "new", trustAllBut("n2"))
		l := attachOpLog(t, n.Node)
		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
		defer cancel()
		must(t, n.Synced(ctx))

		defer l.host.RUnlock(l.host.RLock())
		if got := len(l.applied); got != count {
			t.Errorf("the new node has %d operations, want %d", got, count)
		}
	})
}

// An update can depend on a revoked writer indirectly, through a writer that has left. A new node
// must still deliver that update.
func TestDepsBehindRevokedWriter(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := startOpCluster(t, 4, trustAllBut(""))
		writeInTurns(t, []*opLog{c.logs[2], c.logs[1], c.logs[0]}, 3, opSize, onLast)
		c.logs[3].wantInOrder(t, 3)
		must(t, c.nodes[1].Leave(t.Context()))

		n := fixture.Start(t, c.net, "new", trustAllBut("n2"))
		l := attachOpLog(t, n.Node)
		fixture.Eventually(t, 2*time.Minute, "the operation of n0", func() bool {
			defer l.host.RUnlock(l.host.RLock())
			return l.last.Replica.Node == "n0"
		})
	})
}

// A device must not ask again for a backlog just because the server has its dependency. The device
// rejects that dependency, so it would discard the backlog once more.
func TestBacklogBehindRevokedWriterIsFetchedOnce(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := startOpCluster(t, 3, trustAllBut(""))
		writeInTurns(t, c.logs[2:], 1, opSize, onLast)
		c.logs[0].wantInOrder(t, 1)
		writeInTurns(t, c.logs[:1], opCount, opSize, onLast)
		must(t, c.nodes[2].Leave(t.Context()))
		time.Sleep(time.Minute)

		device := fixture.StartAlone(t, "device", trustAllBut("n2"))
		l := attachOpLog(t, device.Node)
		received := syncOnce(t, device, c.nodes[0], gossip.SyncConfig{ReadOnly: true}).Load()

		defer l.host.RUnlock(l.host.RLock())
		if got := len(l.applied); got != opCount {
			t.Errorf("the device has %d operations, want %d", got, opCount)
		}

		// The first reply is discarded, because the device does not yet know that it must wait.
		const values = opCount * opSize
		if received > values*16/10 {
			t.Errorf("received %d bytes for %d bytes of values, want at most 1.6 times as many", received, values)
		}
	})
}

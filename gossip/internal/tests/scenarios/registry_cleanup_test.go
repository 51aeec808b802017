//go:build long || race

package scenarios

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/gossiptest"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// A new node frees presence values early. These tests check that it does not hurry the cleanup of other types.

func TestNewNodeKeepsRecentEvents(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c, ctx := gossiptest.Start(t, "b", "c", "d"), t.Context()
		var written, read model.Log[string]
		must(t, c.Node("d").Attach("log", &written), written.Append(ctx, "event"), c.Node("d").Leave(ctx))
		c.Agree()
		must(t, c.Join("a").Attach("log", &read))
		c.Agree()
		time.Sleep(time.Minute) // virtual time; less than RemoveAfter
		must(t, read.Truncate(ctx, 0))
		if read.Len() != 1 {
			t.Errorf("the log has %d events, want 1", read.Len())
		}
	})
}

// A cleaner is a custom model that always has cleanup to do.
type cleaner struct {
	model.Map[string]
	host    model.Host
	hadTurn atomic.Bool
}

func (m *cleaner) Bind(h model.Host) error {
	m.host = h
	return m.Map.Bind(h)
}

func (m *cleaner) Tend(ctx context.Context) error {
	return m.host.Write(ctx, true, func(tx *model.Tx) error {
		if tx.HasTurn() {
			m.hadTurn.Store(true)
		}
		return nil
	})
}

func TestCustomModelWaitsForItsTurn(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := gossiptest.Start(t, "a", "b")
		c.Agree()
		var first, second cleaner
		must(t, c.Node("a").Attach("s", &first), c.Node("b").Attach("s", &second))
		time.Sleep(time.Minute) // virtual time; less than RemoveAfter
		if !first.hadTurn.Load() || second.hadTurn.Load() {
			t.Errorf("a had a turn: %v, b had one: %v; want only a", first.hadTurn.Load(), second.hadTurn.Load())
		}
	})
}

//go:build long || race

package model_test

import (
	"context"
	"errors"
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
	"github.com/insecure-scuttlebutt/scuttlebutt/model/internal/testhost"
)

// A repairingHost is the second incarnation of the node of first, during a repair.
type repairingHost struct {
	*testhost.Host
	first *testhost.Host
}

func (h repairingHost) Lineage(next clock.Dot) clock.Dot {
	return clock.Dot{Replica: h.first.Replica, Version: h.first.Version + next.Version}
}

func (h repairingHost) Write(ctx context.Context, wait bool, f func(*model.Tx) error) error {
	return h.Host.Write(ctx, wait, func(tx *model.Tx) error {
		tx.Repairing = true
		return f(tx)
	})
}

// Additions count whichever part of its predecessor's history a node shows during a repair.
func TestCounterAddsDuringRepair(t *testing.T) {
	const history = 5
	for shown := range history + 1 {
		ctx := t.Context()
		var before, after model.Counter
		first := testhost.Attach(&before)
		err := errors.Join(
			before.Add(ctx, "k", 10), before.Reset(ctx, "k"),
			before.Add(ctx, "k", 10), before.Add(ctx, "k", 10), before.Reset(ctx, "k"),
		)
		second := repairingHost{Host: testhost.New(&after), first: first}
		second.Replica.Epoch++
		err = errors.Join(err, after.Bind(second))
		for _, u := range first.Log[:shown] {
			second.Receive(u)
		}
		if err := errors.Join(err, after.Add(ctx, "k", 1), after.Add(ctx, "k", 1)); err != nil {
			t.Fatal(err)
		}
		for _, u := range first.Log[shown:] {
			second.Receive(u)
		}
		if got := after.Value("k"); got != 2 {
			t.Errorf("with %d of %d earlier updates shown, the counter ends at %d, want 2", shown, history, got)
		}
	}
}

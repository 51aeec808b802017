package main

import (
	"context"
	"io"
	"math"
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport"
)

func TestDrops(t *testing.T) {
	sides := map[string]string{"a1": stateSideA, "a2": stateSideA, "b": stateSideB}
	for _, tt := range []struct {
		name    string
		lossy   bool
		sides   *map[string]string
		to      string
		channel transport.Channel
		want    float64 // in percent
	}{
		{"no faults", false, nil, "b", transport.Datagram, 0},
		{"lossy packets", true, nil, "b", transport.Datagram, packetLoss},
		{"lossy connections", true, nil, "b", transport.Stream, connectionLoss},
		{"within a side", false, &sides, "a2", transport.Datagram, 0},
		{"packets between sides", false, &sides, "b", transport.Datagram, 100},
		{"connections between sides", true, &sides, "b", transport.Stream, 100},
	} {
		var n network
		n.lossy.Store(tt.lossy)
		n.sides.Store(tt.sides)

		const tries = 100_000 // the standard deviation is then at most 0.16 percentage points
		dropped := 0
		for range tries {
			if n.drops("a1", tt.to, tt.channel) {
				dropped++
			}
		}
		if got := 100 * float64(dropped) / tries; math.Abs(got-tt.want) > min(tt.want, 2) {
			t.Errorf("%s: dropped %.1f%%, want %.0f%%", tt.name, got, tt.want)
		}
	}
}

// A write that no other member has acknowledged does not make the end of a run fail.
func TestStopDiscardsUnacknowledgedWrites(t *testing.T) {
	d := newDemo(options{nodes: 2, chaos: true}, io.Discard)
	ctx := t.Context()
	for _, m := range d.members {
		if err := d.start(ctx, m); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := d.await(ctx, "the nodes to find each other", d.connected); err != nil {
		t.Fatal(err)
	}

	// The writes before the partition wait until both members have been admitted.
	for _, step := range []func(context.Context) error{d.write, d.write, d.partition, d.write, d.write} {
		if err := step(ctx); err != nil {
			t.Fatal(err)
		}
	}
	if err := d.stop(); err != nil {
		t.Errorf("stop = %v, want nil", err)
	}
}

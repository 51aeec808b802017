package main

import (
	"context"
	"fmt"
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
)

func TestMayLoseKeys(t *testing.T) {
	for _, tt := range []struct {
		err  error
		want bool
	}{
		{fmt.Errorf("%w: %w", gossip.ErrNotHandedOver, context.DeadlineExceeded), true},
		{fmt.Errorf("close: %w", gossip.ErrNotDurable), true},
		{fmt.Errorf("%w: %w", gossip.ErrClosed, gossip.ErrNameTaken), true},
		{fmt.Errorf("leave: %w", context.DeadlineExceeded), false},
	} {
		if got := mayLoseKeys(tt.err); got != tt.want {
			t.Errorf("isFailedExit(%q) = %t, want %t", tt.err, got, tt.want)
		}
	}
}

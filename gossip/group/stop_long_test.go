//go:build long || race

// CI runs these tests only with the race detector.

package group_test

import (
	"errors"
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/group"
)

func TestScaleDownKeepsCollecting(t *testing.T) {
	withEachStop(t, checkScaleDown)
	inEachKind(t, func(t *testing.T, c *cluster, cfg group.Config) { // only the parent learns of the departure
		checkScaleDown(t, c, cfg, func(h *host) error { return errors.Join(h.Group("g").Close(), leave(h)) })
	})
}

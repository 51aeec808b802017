//go:build long

package random

import (
	"context"
	"fmt"
	"maps"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// register sets or deletes one of a copy's own entries.
func (r *groupRun) register(h *groupHost, c *groupCopy) {
	key, value := fmt.Sprint("service", r.dice.IntN(3)), r.keys
	deletes := r.dice.percent(25)
	err := r.driver.block(r.limit(time.Minute), func(ctx context.Context) error {
		if deletes {
			return c.services.Delete(ctx, key)
		}
		return c.services.Set(ctx, key, value)
	})
	switch {
	case err != nil:
		r.report.fail(callFailed, "%s cannot write %s: %v", h.name, key, err)
	case deletes:
		delete(c.registered, key)
	default:
		c.registered[key] = value
	}
}

// checkServices checks that a converged copy shows exactly the entries of the running copies.
func (r *groupRun) checkServices(h *groupHost, g *groupOracle, c *groupCopy) {
	want := map[model.PresenceKey]int{}
	for _, other := range r.hosts {
		theirs := other.copies[g]
		if g == r.parent {
			theirs = other.own
		}
		if theirs == nil {
			continue
		}
		for key, value := range theirs.registered {
			want[model.PresenceKey{Key: key, Node: other.name}] = value
		}
	}
	if got := maps.Collect(c.services.All()); !maps.Equal(got, want) {
		r.report.fail(notConverged, "%s shows the services %v in %s, want %v", h.name, got, g.name, want)
	}
}

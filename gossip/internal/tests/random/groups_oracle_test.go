//go:build long

package random

import (
	"maps"
	"slices"
)

// A groupOracle tracks the keys that a group must hold.
type groupOracle struct {
	name    string
	stored  bool
	exists  map[string]bool // by key; false once it is deleted
	settled []string        // the keys that all copies had when the cluster last converged

	// These fields cover the time since then.
	deleters      map[string]*groupCopy // by key
	excused       map[string]bool       // the keys whose write or delete may be lost
	lostCopies    []string              // the nodes that have stopped without a complete handoff
	mayLackHolder bool                  // the last synced copy may be lost, so that the group starts anew
	hadDeparture  bool                  // a member has begun to leave
}

func newGroupOracle(name string, stored bool) *groupOracle {
	return &groupOracle{name: name, stored: stored, exists: map[string]bool{}, deleters: map[string]*groupCopy{}, excused: map[string]bool{}}
}

func (g *groupOracle) requires(key string) bool { return g.exists[key] && !g.excused[key] }

func anyShows(key string, copies ...*groupCopy) bool {
	return slices.ContainsFunc(copies, func(c *groupCopy) bool { _, ok := c.data.Get(key); return ok })
}

// excuse gives up the writes and deletes that a lost copy may have been the only one to have.
func (g *groupOracle) excuse(gone *groupCopy, staying []*groupCopy) {
	for key := range gone.data.All() {
		if g.exists[key] && !anyShows(key, staying...) {
			g.excused[key] = true
		}
	}
	for key, deleter := range g.deleters {
		if !anyShows(key, gone) && !slices.Contains(staying, deleter) {
			g.excused[key] = true
		}
	}
	if !slices.ContainsFunc(staying, func(c *groupCopy) bool { return c.Status().Synced }) {
		g.mayLackHolder = true
	}
}

// settle takes the fate of the excused keys from converged copies. All copies must agree on it from now on.
func (g *groupOracle) settle(copies []*groupCopy) {
	for key := range g.excused {
		g.exists[key] = anyShows(key, copies...)
	}
	clear(g.excused)
	clear(g.deleters)
	g.mayLackHolder = false
	g.hadDeparture = false
	g.lostCopies = nil
	g.settled = filter(slices.Sorted(maps.Keys(g.exists)), g.requires)
}

package main

import (
	"fmt"
	"net/http"
)

// ready says whether this daemon has the keys that the others had when it started: a load
// balancer sends requests to it from then on.
func (a *api) ready(w http.ResponseWriter, r *http.Request) {
	switch s := a.node.Status(); {
	case s.Synced:
		a.health(w, r)
	case len(s.FailedSeeds) > 0:
		fail(w, http.StatusServiceUnavailable, fmt.Sprintf("this daemon has not found the others at its -join addresses: %v", s.FailedSeeds))
	default:
		fail(w, http.StatusServiceUnavailable, "this daemon is still catching up with the cluster")
	}
}

//go:build (long || race) && unix

package main

import (
	"slices"
	"syscall"
	"testing"
)

func TestRollingRestart(t *testing.T) {
	t.Parallel()
	o := startOrigin(t)
	all := startCluster(t, o)
	b := &balancer{inService: slices.Clone(all)}
	stop := b.run(t)
	for i, old := range all {
		b.awaitRequests(t)
		others := slices.Delete(slices.Clone(all), i, i+1)
		b.use(others...)
		old.Terminate()
		b.awaitRequests(t)
		all[i] = start(t, o, old.name, others...)
		b.use(all...)
		awaitOwners(t, all...)
	}
	stop()
	t.Logf("%d requests", b.requests.Load())

	// The whole cluster can stop at once, too.
	for _, p := range all {
		p.Signal(syscall.SIGTERM)
	}
	for _, p := range all {
		p.WaitOK()
	}
}

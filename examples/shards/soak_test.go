//go:build soak && long && unix

package main

import (
	"fmt"
	"net/http"
	"slices"
	"testing"
)

var realPartitions = numPartitions

// startSix starts six nodes with the real number of partitions. The test must not be parallel.
func startSix(t *testing.T) []*process {
	before := numPartitions
	t.Cleanup(func() { numPartitions = before })
	numPartitions = realPartitions
	return startCluster(t, 6)
}

// checkThirds checks the data, and that each of six nodes has about a third of it.
func checkThirds(t *testing.T, l *load, all []*process) {
	t.Helper()
	for name, share := range l.check(t, all...) {
		if share < 20 || share > 47 {
			t.Errorf("%s has %d%% of the keys, want about a third", name, share)
		}
	}
}

// replaceAll replaces each node by one with a new name and an empty directory. Half of the new nodes start
// before the old one is decommissioned, and half afterward.
func replaceAll(t *testing.T, l *load, all []*process) {
	for i, old := range all {
		others := slices.Concat(all[:i], all[i+1:])
		l.use(others...)
		if i%2 == 1 {
			old.decommission(t)
		}
		all[i] = start(t, fmt.Sprint("new/", i), others...)
		if i%2 == 0 {
			old.decommission(t)
		}
		l.use(all...)
		l.awaitWrites(t, 100)
	}
	awaitPlacement(t, all...)
}

func TestReplaceSixNodes(t *testing.T) {
	all := startSix(t)
	l := startLoad(t, all...)
	l.awaitWrites(t, 1000)
	replaceAll(t, l, all)
	checkThirds(t, l, all)
}

func TestSixNodesCrash(t *testing.T) {
	all := startSix(t)
	l := startLoad(t, all...)
	l.awaitWrites(t, 1000)

	// One node returns after others have taken its place, and have deleted keys that it still has.
	l.use(all[1:]...)
	all[0].Kill()
	l.awaitWrites(t, 500)
	all[0] = all[0].restart(t, all[1:]...)
	awaitPlacement(t, all...)

	// Another one never returns.
	lost, others := all[5], all[:5]
	l.use(others...)
	lost.Kill()
	all[0].forget(t, lost)
	all[5] = start(t, "new", others...)
	awaitPlacement(t, all...)

	// All crash during writes, and then all stop gracefully.
	l.cancel()
	for _, p := range all {
		p.Kill()
	}
	l.stop()
	restartAll(t, all)
	terminate(t, all...)
	restartAll(t, all)
	l.check(t, all...)
}

// A partition whose copies are both down is unavailable, rather than empty, until they are forgotten.
func TestBothCopiesLost(t *testing.T) {
	t.Parallel()
	all := startCluster(t, 3)
	a := all[0]
	status, err := a.status()
	if err != nil {
		t.Fatal(err)
	}
	var kept, lost string
	for i, partitions := 0, newAPI(nil); kept == "" || lost == ""; i++ {
		path := fmt.Sprint("/keys/", i)
		a.expect(t, "PUT", path, "value", http.StatusNoContent, "")
		if _, ok := status[a.name].Partitions[partitions.partitionOf(fmt.Sprint(i)).name]; ok {
			kept = path
		} else {
			lost = path
		}
	}
	all[1].Kill()
	all[2].Kill()
	eventually(t, func() error {
		if stored := a.stored(t); len(stored) < numPartitions {
			return fmt.Errorf("%s has joined only %v", a.name, stored)
		}
		return nil
	})
	a.expect(t, "GET", kept, "", http.StatusOK, "value")
	a.expect(t, "GET", lost, "", http.StatusServiceUnavailable, "no copy")
	for _, p := range all[1:] {
		a.forget(t, p)
	}
	awaitPlacement(t, a)
	a.expect(t, "GET", lost, "", http.StatusNotFound, "no such key")
	a.expect(t, "PUT", lost, "again", http.StatusNoContent, "")
}

// forget gives up a node, once it has been declared failed.
func (p *process) forget(t *testing.T, lost *process) {
	t.Helper()
	eventually(t, func() error {
		if status, body := p.do("POST", "/forget/"+lost.name, ""); status != http.StatusNoContent {
			return fmt.Errorf("forget %s: %d %s", lost.name, status, body)
		}
		return nil
	})
}

// restartAll starts the nodes one by one, so the first ones own partitions whose holders are down.
func restartAll(t *testing.T, all []*process) {
	t.Helper()
	for i, p := range all {
		all[i] = p.restart(t, all[:i]...)
	}
	awaitPlacement(t, all...)
}

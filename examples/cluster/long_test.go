//go:build long || race

// CI runs these tests only with the race detector.

package main

import (
	"regexp"
	"testing"
)

// Keys that move to another writer and back end up with their last value.
func TestRewrites(t *testing.T) {
	t.Parallel()
	checkRun(t, "-n 3 -for 2s -rate 700", `n3 crashes`, `converged: 3 nodes, 137 keys, \d+ ms after the last write`)
}

func TestFewerWritesThanKeys(t *testing.T) {
	t.Parallel()
	checkRun(t, "-n 2 -for 1s -rate 3", `n2 crashes`, `converged: 2 nodes, 3 keys, \d+ ms after the last write`)
}

// The output of -chaos reports every fault and every recovery.
func TestChaos(t *testing.T) {
	t.Parallel()
	out := checkRun(t, "-chaos",
		`the network drops 20% of packets and 5% of connections`,
		`the network splits the nodes, 2 against 3`,
		`the partition heals`,
		`all nodes see each other and agree, \d+ ms after the partition healed`,
		`n5 crashes`,
		`n5 is back with no data`,
		`n5 has caught up, \d+ ms after its restart`,
		`the network is reliable again`,
		`converged: 5 nodes, 137 keys, \d+ ms after the last write`)

	// In the partition, each side lacks the other's writes, and stops seeing some of its members.
	for _, row := range []string{`side A +\d+ +[1-9]\d* +[1-4] `, `side B +\d+ +[1-9]\d* +[1-4] `} {
		if !regexp.MustCompile(row).MatchString(out) {
			t.Errorf("no row matches %q:\n%s", row, out)
		}
	}
}

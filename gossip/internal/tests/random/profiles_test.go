//go:build long

package random

import "testing"

// A profile selects the faults of a run.
type profile struct {
	name      string
	long      bool  // faults outlast Config.RemoveAfter
	dirs      []int // choices for the percentage of nodes that have Config.Dir
	cuts      bool  // partitions and one-way cuts
	restarts  bool
	scale     bool // nodes are added and removed
	detach    bool // nodes detach spaces for a while, and attach them late
	retire    bool // an operator retires nodes that are down or cut off, and they return
	lossy     bool // a stop may lose writes that no other node has
	relays    bool // some nodes never attach some spaces
	abandon   bool // all nodes stop attaching a space
	merge     bool // the cluster begins as two, whose past nodes had the same names
	slow      bool // transfers and repairs outlast the library's timeouts
	shutdowns bool // all nodes stop, and start again

	rounds int    // number of faults, from the flag -rounds
	space  *space // the only one; by default, the seed chooses some
}

var (
	noDirs   = []int{0}
	allDirs  = []int{100}
	someDirs = []int{0, 50, 100}
)

var profiles = []profile{
	{name: "rolling", long: true, dirs: someDirs, restarts: true, scale: true},
	{name: "short", dirs: someDirs, cuts: true, restarts: true, scale: true, detach: true},
	{name: "partitions", long: true, dirs: noDirs, cuts: true},
	{name: "disks", long: true, dirs: allDirs, cuts: true, restarts: true},
	{name: "memory", long: true, dirs: noDirs, cuts: true, restarts: true, scale: true},
	{name: "detach", long: true, dirs: someDirs, cuts: true, restarts: true, detach: true},
	{name: "retire", long: true, dirs: allDirs, cuts: true, restarts: true, retire: true},
	{name: "lossy", long: true, dirs: someDirs, cuts: true, restarts: true, scale: true, lossy: true},
	{name: "relays", long: true, dirs: someDirs, cuts: true, restarts: true, scale: true, relays: true},
	{name: "abandon", long: true, dirs: someDirs, cuts: true, restarts: true, abandon: true},
	{name: "merge", long: true, dirs: someDirs, cuts: true, restarts: true, merge: true},
	{name: "shutdowns", long: true, dirs: []int{0, 30, 30, 60, 100}, cuts: true, shutdowns: true},
	{name: "slow", long: true, dirs: someDirs, restarts: true, scale: true, slow: true},
}

func profileNamed(t *testing.T, name string) profile {
	var names []string
	for _, p := range profiles {
		if p.name == name {
			return p
		}
		names = append(names, p.name)
	}
	t.Fatalf("unknown profile %q; want one of %v", name, names)
	return profile{}
}

func spaceNamed(t *testing.T, name string) *space {
	var names []string
	for _, s := range allSpaces {
		if s.name == name {
			return s
		}
		names = append(names, s.name)
	}
	t.Fatalf("unknown space %q; want one of %v", name, names)
	return nil
}

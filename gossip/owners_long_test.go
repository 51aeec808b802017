//go:build long

package gossip

import (
	"fmt"
	"slices"
	"testing"
)

// Similar names and similar keys still give each member the same share of each rank.
func TestOwnersBalance(t *testing.T) {
	const keys, ranks = 60_000, 3
	for _, format := range []string{"%x", "node-%02d", "cache-%02d.cache.default.svc"} {
		members := membersIn(slices.Repeat([]string{"a", "b", "c"}, 4)...)
		for i := range members {
			members[i].Name = fmt.Sprintf(format, i)
		}
		for _, acrossZones := range []bool{false, true} {
			owned := map[string][ranks]int{}
			for key := range keys {
				for rank, name := range ownerNames(members, fmt.Sprint(key), ranks, acrossZones) {
					counts := owned[name]
					counts[rank]++
					owned[name] = counts
				}
			}
			for _, m := range members {
				counts, want := owned[m.Name], keys/len(members)
				if slices.Min(counts[:]) < want*94/100 || slices.Max(counts[:]) > want*106/100 {
					t.Errorf("across zones %v: %s has %v keys at each rank, want %d ± 6%%", acrossZones, m.Name, counts, want)
				}
			}
		}
	}
}

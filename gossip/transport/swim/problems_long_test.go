//go:build long || race

// CI runs these tests only with the race detector.

package swim_test

import (
	"fmt"
	"testing"
)

// The normal events of a cluster's life cause no problem on any node.
func TestNoFalseProblems(t *testing.T) {
	t.Parallel()
	for _, size := range []int{2, 4} {
		for _, event := range []string{"crash", "crash and move", "leave", "partition"} {
			t.Run(fmt.Sprint(event, " of ", size), func(t *testing.T) {
				t.Parallel()
				virtual(t, func(t *testing.T, nw network) { checkNoFalseProblems(t, nw, size, event) })
			})
		}
	}
}

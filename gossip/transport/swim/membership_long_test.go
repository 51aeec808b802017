//go:build long

package swim_test

import (
	"fmt"
	"testing"
)

// In a large cluster, a member that receives no packets is not suspected, even if its TCP replies
// take longer than ProbeInterval. Without detours, each probe needs a new connection. With them,
// the member soon receives most probes over existing links.
func TestSlowMember(t *testing.T) {
	t.Parallel()
	for _, hasDetours := range []bool{true, false} {
		t.Run(fmt.Sprint("detours=", hasDetours), func(t *testing.T) {
			virtual(t, func(t *testing.T, nw network) { testSlowMember(t, nw, hasDetours) })
		})
	}
}

//go:build long

package swim_test

import (
	"fmt"
	"testing"
)

// In a large cluster, a member that receives no packets is not suspected, even if its TCP replies
// take longer than ProbeInterval. Each probe of a legacy member needs a new connection. Other members
// soon receive most probes over existing links.
func TestSlowMember(t *testing.T) {
	t.Parallel()
	for _, isLegacy := range []bool{true, false} {
		t.Run(fmt.Sprint("legacy=", isLegacy), func(t *testing.T) {
			virtual(t, func(t *testing.T, nw network) { testSlowMember(t, nw, isLegacy) })
		})
	}
}

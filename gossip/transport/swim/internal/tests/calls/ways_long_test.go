//go:build long

package calls

import "testing"

// TestCallsInRemainingWays plays what TestCalls leaves out.
func TestCallsInRemainingWays(t *testing.T) {
	playAll(t, func(r row, w way, turn int) bool { return !isPlayedByDefault(r, w, turn) })
}

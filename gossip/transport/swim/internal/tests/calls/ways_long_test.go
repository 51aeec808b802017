//go:build long

package calls

import "testing"

// TestCallsInRemainingWays runs the combinations of rows and ways that TestCalls skips.
func TestCallsInRemainingWays(t *testing.T) {
	playAll(t, func(r row, w way, turn int) bool { return !isPlayedByDefault(r, w, turn) })
}

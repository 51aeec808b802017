package model

import "testing"

// The decoders store their plans while the function runs, so a second run would be a data race.
func TestCacheResultRunsOnce(t *testing.T) {
	t.Parallel()
	var cached func() bool
	runs := 0
	cached = cacheResult(func() bool {
		runs++
		if runs == 1 && cached() {
			t.Error("an overlapping call returned true before the first had finished")
		}
		return true
	})

	first := cached()
	second := cached()
	if !first || !second || runs != 1 {
		t.Errorf("got %v and %v in %d runs, want true twice in one run", first, second, runs)
	}
}

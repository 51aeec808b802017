//go:build long

package store_test

import (
	"testing"
)

// The checks of TestCrashes and TestDamage also hold while logs grow and snapshots shrink them.
func TestCrashesWithGrowingLogs(t *testing.T) {
	forEachSeed(t, []string{"commit failed", "snapshot", "power failure", "killed", "detected"}, func(w *simulation) error {
		w.growing = true
		if err := w.run(80); err != nil {
			return err
		}
		return w.damage()
	})
}

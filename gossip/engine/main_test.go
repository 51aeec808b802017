package engine_test

import (
	"os"
	"runtime/debug"
	"testing"
)

// The tests allocate a lot and retain little. With the default setting, garbage collection would
// take a third of their time.
func TestMain(m *testing.M) {
	debug.SetGCPercent(400)
	os.Exit(m.Run())
}

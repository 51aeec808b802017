package modeltest_test

import (
	"os"
	"runtime/debug"
	"testing"
)

// The tests allocate a lot and keep little. With the default GOGC, garbage collection takes a third
// of their time.
func TestMain(m *testing.M) {
	debug.SetGCPercent(400)
	os.Exit(m.Run())
}

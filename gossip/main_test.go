package gossip

import (
	"flag"
	"os"
	"runtime/debug"
	"testing"

	"go.uber.org/goleak"
)

var full = flag.Bool("full", false, "run expensive tests at their full size")

// Size returns the size of an expensive test: small by default, and large with -full.
func Size[T any](small, large T) T {
	if *full {
		return large
	}
	return small
}

func TestMain(m *testing.M) {
	// Tests in real time mostly wait, so more of them run at once than there are processors. A
	// -test.parallel flag is parsed later, and overrides this. Tests in virtual time stay serial: they
	// would starve the others, most of all under the race detector, where a bubble leaves the process
	// one processor.
	if err := flag.Set("test.parallel", "8"); err != nil {
		panic(err)
	}
	// Collecting garbage less often saves about a tenth of the processor time. Benchmarks keep the default.
	if flag.Parse(); os.Getenv("GOGC") == "" && flag.Lookup("test.bench").Value.String() == "" {
		debug.SetGCPercent(400)
	}
	// A probe that is in flight when memberlist shuts down ends by itself within a probe interval.
	goleak.VerifyTestMain(m, goleak.IgnoreAnyFunction("github.com/hashicorp/memberlist.(*Memberlist).probeNode"))
}

package main

import (
	"flag"
	"os"
	"testing"

	"go.uber.org/goleak"
)

func TestMain(m *testing.M) {
	// The runs mostly wait, so all of them run at once unless -parallel says otherwise.
	flag.Set("test.parallel", "16")
	os.Unsetenv("NO_COLOR")
	goleak.VerifyTestMain(m,
		// A probe that is in flight when memberlist stops ends after its own timeout.
		goleak.IgnoreAnyFunction("github.com/hashicorp/memberlist.(*Memberlist).probeNode"))
}

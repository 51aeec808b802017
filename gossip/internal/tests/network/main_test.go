// Package network tests package gossip through its public API with real sockets or processes, in
// real time. It also holds the benchmarks.
package network

import (
	"flag"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
)

// childMains lists the programs that tests run in a child process. If one of these environment
// variables is set, the test binary runs that program with the variable's value.
var childMains = map[string]func(args string) error{calleeEnv: runCallee, newcomerEnv: runNewcomer, syncEnv: runSync, writerEnv: runWriter}

func TestMain(m *testing.M) {
	for env, run := range childMains {
		if args := os.Getenv(env); args != "" {
			if err := run(args); err != nil {
				fmt.Fprintln(os.Stderr, err)
				os.Exit(1)
			}
			return
		}
	}
	// These tests mostly wait, so more of them run at once than there are processors. A -test.parallel
	// flag is parsed later, and overrides this. Busy tests in virtual time belong in package virtual:
	// they would starve these, most of all under the race detector, where a bubble leaves the process
	// one processor.
	if err := flag.Set("test.parallel", "8"); err != nil {
		panic(err)
	}
	fixture.Main(m)
}

// childCommand returns a command that runs one of childMains with arguments that contain no spaces.
func childCommand(t testing.TB, env string, args ...string) *exec.Cmd {
	t.Helper()
	self, err := os.Executable()
	fixture.Must(t, err)
	cmd := exec.CommandContext(t.Context(), self)
	cmd.Env, cmd.Stderr = append(os.Environ(), env+"="+strings.Join(args, " ")), os.Stderr
	return cmd
}

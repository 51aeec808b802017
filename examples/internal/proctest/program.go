package proctest

import (
	"fmt"
	"io"
	"os"
	"os/exec"
	"runtime/debug"
	"slices"
	"testing"
)

// Run runs a command to completion. An error includes the command's output.
func Run(cmd *exec.Cmd) error {
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("%s: %w\n%s", cmd, err, out)
	}
	return nil
}

// Build runs go build in dir, with additional flags and packages in args, and writes the result to
// output. It omits debug information, which is slow to link.
func Build(dir, output string, args ...string) error {
	return Run(exec.Command("go", append([]string{"build", "-C", dir, "-buildvcs=false", "-ldflags=-w", "-o", output}, args...)...))
}

// RaceEnabled reports whether the test runs under the race detector.
func RaceEnabled() bool {
	info, ok := debug.ReadBuildInfo()
	return ok && slices.Contains(info.Settings, debug.BuildSetting{Key: "-race", Value: "true"})
}

// childVariable is set in the environment of a command from Self.
const childVariable = "PROCTEST_CHILD"

// Main implements TestMain for a command. It calls main in a process from Self, and otherwise runs
// the tests.
func Main(m *testing.M, main func()) {
	if os.Getenv(childVariable) == "" {
		os.Exit(m.Run())
	}
	go func() { // the input ends if the test dies
		_, _ = io.Copy(io.Discard, os.Stdin)
		os.Exit(1)
	}()
	main()
}

// Self returns a command that runs the test binary as the program under test. See Main.
func Self(t testing.TB, args ...string) *exec.Cmd {
	t.Helper()
	cmd := exec.Command(os.Args[0], args...)
	// By default, a program built with -race sleeps for a second before it exits.
	cmd.Env = append(os.Environ(), childVariable+"=1", "GORACE=atexit_sleep_ms=0")
	if _, err := cmd.StdinPipe(); err != nil {
		t.Fatal(err)
	}
	return cmd
}

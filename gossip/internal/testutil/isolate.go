package testutil

import (
	"bytes"
	"flag"
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"
)

// Loopback returns a loopback IP address for the caller alone, so that no other test takes a port
// that the caller has closed on it. The address is one of 16 million in 127.0.0.0/8, chosen at
// random. On systems that have only 127.0.0.1, such as macOS, Loopback returns that.
func Loopback() string {
	ip := fmt.Sprintf("127.%d.%d.%d", 1+rand.IntN(254), rand.IntN(256), 1+rand.IntN(254))
	l, err := net.Listen("tcp", ip+":0")
	if err != nil {
		return "127.0.0.1"
	}
	_ = l.Close()
	return ip
}

// subprocessEnv holds the name of the test that a subprocess was started for.
const subprocessEnv = "TESTUTIL_SUBPROCESS"

// Subprocess runs f in a new process of the test binary that runs only the test t, so f can measure
// the heap of the whole process. The new process repeats what t and its parents did before the
// call, and gets the default values of all flags. Its output goes to t's log.
func Subprocess(t *testing.T, f func(t *testing.T)) {
	t.Helper()
	if os.Getenv(subprocessEnv) == t.Name() {
		f(t)
		return
	}
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	pattern := "^" + strings.ReplaceAll(regexp.QuoteMeta(t.Name()), "/", "$/^") + "$"
	cmd := exec.CommandContext(t.Context(), self, "-test.v", "-test.run="+pattern, "-test.timeout="+flag.Lookup("test.timeout").Value.String())
	// By default, the race detector sleeps for a second when a process exits.
	cmd.Env = append(os.Environ(), subprocessEnv+"="+t.Name(), "GORACE=atexit_sleep_ms=0 "+os.Getenv("GORACE"))
	out, err := cmd.CombinedOutput()
	passed := bytes.Contains(out, []byte("--- PASS: "+t.Name()+" ("))
	// The prefix keeps tools that parse test output from counting these lines as results.
	t.Logf("subprocess:\n| %s", bytes.ReplaceAll(bytes.TrimSpace(out), []byte("\n"), []byte("\n| ")))
	if err != nil {
		t.Errorf("the subprocess failed: %v", err)
	} else if !passed {
		t.Error("the subprocess did not run the test")
	}
}

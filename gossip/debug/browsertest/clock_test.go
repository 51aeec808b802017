//go:build system && soak

package browsertest

import (
	"io"
	"net/http"
	"os/exec"
	"strings"
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/gossiptest"
)

// One of three daemons has a clock that is two hours ahead. The later write still wins, and the
// page names that daemon. Only the soak runs this test, because it compiles nearly everything
// again.
func TestWrongClock(t *testing.T) {
	normal, skewed := build(t, ""), build(t, "7200")
	seed, amy := startDaemon(t, normal, "amy")
	startDaemon(t, normal, "bob", "-join", seed)
	_, cid := startDaemon(t, skewed, "cid", "-join", seed)
	gossiptest.Eventually(t, "amy notices the wrong clock", func() bool {
		r, err := http.Get("http://" + amy + "/nodes")
		if err != nil {
			t.Fatal(err)
		}
		defer r.Body.Close()
		b, err := io.ReadAll(r.Body)
		return err == nil && strings.Contains(string(b), `"ClockAhead":7`)
	})
	checkPage(t, "http://"+amy, "The clock of cid is 2 h ahead.")
	run := func(args ...string) string {
		out, err := exec.CommandContext(t.Context(), normal, args...).CombinedOutput()
		if err != nil {
			t.Fatalf("kv %v: %v\n%s", args, err, out)
		}
		return string(out)
	}
	run("put", "-http", cid, "colour", "blue")
	run("put", "-http", amy, "colour", "red")
	gossiptest.Eventually(t, "cid has the later write", func() bool { return run("get", "-http", cid, "colour") == "red" })
	if got := run("explain", "-http", amy, "colour", "cid"); !strings.Contains(got, "cid shows it, as amy wrote it") || !strings.Contains(got, "the clock of cid is 2h0m0s ahead") {
		t.Errorf("kv explain = %q, want it to report amy's write and cid's clock", got)
	}
}

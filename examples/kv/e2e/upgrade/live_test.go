//go:build system

package upgrade

import (
	"syscall"
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/gossiptest"
)

// A write with confirm=live waits for members of the previous release, but for a crashed one only
// until it is declared failed.
func TestLiveBesidePreviousRelease(t *testing.T) {
	t.Parallel()
	old, crashing, now := newDaemon(t, "old"), newDaemon(t, "crashing"), newDaemon(t, "now")
	old.start(previous, nil)
	crashing.start(previous, []string{old.gossip})
	now.start(current, []string{old.gossip, crashing.gossip})
	for _, d := range []*daemon{old, crashing} {
		gossiptest.Eventually(t, "the writer knows the member", func() error {
			return now.checkLists(member{d.name, d.gossip, "alive"})
		})
	}

	write := func(value string) error {
		_, err := now.do("PUT", "/v1/kv/k?confirm=live", value)
		return err
	}
	wantValue := func(d *daemon, want string) {
		t.Helper()
		if got, err := d.do("GET", "/v1/kv/k", ""); err != nil || string(got) != want {
			t.Fatalf("after a confirmed write, %s has %q, %v; want %q", d.name, got, err, want)
		}
	}
	for _, value := range []string{"first", "second", "third"} {
		if err := write(value); err != nil {
			t.Fatal(err)
		}
		wantValue(old, value)
		wantValue(crashing, value)
	}

	// On a busy machine, detecting the crash can outlast the timeout of one request.
	crashing.Stop(syscall.SIGKILL)
	gossiptest.Eventually(t, "a write is confirmed after the crash", func() error { return write("last") })
	wantValue(old, "last")
	if err := now.checkLists(member{crashing.name, crashing.gossip, "failed"}); err != nil {
		t.Errorf("the write did not wait until the crash was detected: %v", err)
	}
}

//go:build system

package upgrade

import (
	"errors"
	"fmt"
	"syscall"
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/gossiptest"
)

// An old daemon that got its state from a current one can serve the resync of another old daemon,
// as the last step of a downgrade requires.
func TestOldDaemonsResyncAfterDowngrade(t *testing.T) {
	forEachRelease(t, testOldDaemonsResyncAfterDowngrade)
}

func testOldDaemonsResyncAfterDowngrade(t *testing.T, earlier release) {
	// Once tombstones have been collected, every daemon that joins needs a resync.
	upgraded := newDaemon(t, "upgraded")
	upgraded.start(current, nil)
	w := &writer{daemons: []*daemon{upgraded}, want: map[string]string{}}
	for range 10 {
		w.write()
	}
	w.converge(t, "the current daemon collects its tombstones")

	source := newDaemon(t, "source")
	source.start(earlier, []string{upgraded.gossip})
	w.daemons = append(w.daemons, source)
	w.converge(t, "the first old daemon resyncs with the current one")

	// Releases 0.1 and 0.2 also become clean without a resync, if every known node has the same
	// state. The crash rules that out.
	upgraded.Stop(syscall.SIGKILL)

	last := newDaemon(t, "last")
	last.start(earlier, []string{source.gossip})
	what := fmt.Sprintf("a daemon of release %s resyncs with another", earlier.number)
	gossiptest.Eventually(t, what, func() error {
		return errors.Join(last.checkKeys(w.want), last.checkSettled())
	})
}

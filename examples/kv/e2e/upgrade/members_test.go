//go:build system

package upgrade

import (
	"encoding/json"
	"fmt"
	"slices"
	"syscall"
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/gossiptest"
)

// A member is an entry of a daemon's member list.
type member struct{ Name, Addr, State string }

// checkLists returns an error unless the daemon lists the member.
func (d *daemon) checkLists(want member) error {
	var got []member
	body, err := d.do("GET", "/v1/members", "")
	if err == nil {
		err = json.Unmarshal(body, &got)
	}
	if err == nil && !slices.Contains(got, want) {
		err = fmt.Errorf("%s (%s) lists %v, want %v", d.name, d.release.name, got, want)
	}
	return err
}

// Daemons of both releases follow a name as it moves between addresses and releases.
func TestMovesOfTwoReleases(t *testing.T) {
	t.Parallel()
	old, now := newDaemon(t, "old"), newDaemon(t, "now")
	old.start(previous, nil)
	now.start(current, []string{old.gossip})
	await := func(want member) {
		t.Helper()
		for _, d := range []*daemon{old, now} {
			gossiptest.Eventually(t, "the member list is right", func() error { return d.checkLists(want) })
		}
	}
	for _, step := range []struct {
		release release
		seed    *daemon
		end     syscall.Signal
	}{
		{previous, now, syscall.SIGKILL},
		{current, now, syscall.SIGTERM},
		{current, old, syscall.SIGKILL},
		{previous, old, syscall.SIGTERM},
	} {
		x := newDaemon(t, "x")
		x.start(step.release, []string{step.seed.gossip})
		await(member{"x", x.gossip, "alive"})
		if x.Stop(step.end); step.end == syscall.SIGTERM {
			await(member{"x", x.gossip, "left"})
		}
	}
}

//go:build system && soak

package upgrade

import (
	"bytes"
	"errors"
	"fmt"
	"os/exec"
	"slices"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/examples/internal/proctest"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/gossiptest"
)

const revokedValue = "the content of a revoked key"

// During an upgrade, deletes and shortened TTLs beat the earlier writes of a member and a polling
// device of the previous release. No node mistakes a shortened value and its tombstone for a fork,
// and the previous release can open what the current one has stored.
func TestRevocationsInMixedCluster(t *testing.T) {
	t.Parallel()
	join := func(name string, r release, seeds ...string) *daemon {
		d := newDaemon(t, name)
		d.flags = []string{"-data", t.TempDir(), "-remove-after", "1s"}
		d.start(r, seeds)
		return d
	}
	a := join("a", current)
	stays := join("stays", previous, a.gossip)
	away := join("away", previous, a.gossip)
	server := startStreamEnd(t, gossip.Config{
		Join: []string{a.gossip}, Key: []byte("0123456789abcdef"), RemoveAfter: time.Second, ReportInterval: 200 * time.Millisecond,
	})
	device := []string{"-dir", t.TempDir()}
	poll := func(want ...string) {
		t.Helper()
		server.visit(gossip.SyncConfig{Client: true}, want, device...)
	}

	// All nodes get the keys, and one shortened value.
	keys := []string{"deleted", "held", "kept", "revoked"}
	for _, key := range keys {
		a.mustDo("PUT", key, "v")
	}
	awaitKeys(t, keys, stays, away)
	a.mustDo("PUT", "held?ttl=5s", revokedValue)
	gossiptest.Eventually(t, "the shortened value spreads", func() error {
		if value, _ := server.keys.Get("held"); string(value) != revokedValue {
			return fmt.Errorf("the server has %q", value)
		}
		return away.checkKeys(map[string]string{"deleted": "v", "held": revokedValue, "kept": "v", "revoked": "v"})
	})
	away.mustDo("PUT", "kept", "v") // waits for the disk, which then has the shortened value too
	away.mustHaveNoForks()
	away.Kill()
	poll(keys...)

	// The absent nodes write the other keys.
	away.startApart(previous)
	if away.checkErased() == nil {
		t.Fatal("the absent member lacks the shortened value")
	}
	for _, key := range []string{"deleted", "revoked"} {
		away.mustDo("PUT", key, "v")
		proctest.Start(t, "old", exec.Command(previous.stream, append(device, "-set", key)...)).WaitOK()
	}
	away.Kill()

	a.mustDo("DELETE", "deleted", "")
	a.mustDo("PUT", "revoked?ttl=100ms", revokedValue)
	gossiptest.Eventually(t, "the reserve has all three tombstones", func() error {
		if r := server.node.Status().Reserve; r.Tombstones != 3 || !slices.Equal(r.Nodes, []string{"away", "old"}) {
			return fmt.Errorf("the reserve is %+v", r)
		}
		return errors.Join(a.checkErased(), a.checkSettled())
	})

	// The previous release restores a backup with those tombstones, and opens such a directory.
	restored := newDaemon(t, "restored")
	restored.flags = []string{"-data", t.TempDir(), "-restore", a.backUp()}
	a.mustHaveNoForks()
	a.Terminate()
	for _, d := range []*daemon{restored, a} {
		d.startApart(previous)
		awaitKeys(t, []string{"kept"}, d)
		if err := d.checkErased(); err != nil {
			t.Error(err)
		}
		d.Kill()
	}
	a.start(current, []string{stays.gossip})

	// The absent nodes return with their earlier writes, and with the shortened value.
	poll("kept")
	away.start(previous, []string{a.gossip})
	awaitKeys(t, []string{"kept"}, away)
	away.mustDo("PUT", "returned", "v")
	awaitKeys(t, []string{"kept", "returned"}, a, stays, away)
	poll("kept", "returned")

	for _, d := range []*daemon{a, stays, away} {
		gossiptest.Eventually(t, d.name+" settles", func() error {
			return errors.Join(d.checkSettled(), d.checkErased(), d.checkUnderstood())
		})
		d.mustHaveNoForks()
	}
	if forks := server.node.Status().Stats.Forks; forks > 0 {
		t.Errorf("the server has counted %d forks", forks)
	}
}

// startApart starts the daemon with another shared key, so that it cannot reach its cluster.
func (d *daemon) startApart(r release) {
	d.t.Helper()
	credentials := d.credentials
	d.credentials = []string{"-key", "66656463626139383736353433323130"}
	d.start(r, nil)
	d.credentials = credentials
}

// mustDo sends a request for a key, which may be followed by a query.
func (d *daemon) mustDo(method, key, value string) {
	d.t.Helper()
	if _, err := d.do(method, "/v1/kv/"+key, value); err != nil {
		d.t.Fatal(err)
	}
}

// checkErased returns an error if a backup of the daemon contains a revoked value.
func (d *daemon) checkErased() error {
	backup, err := d.do("GET", "/v1/backup", "")
	if err == nil && bytes.Contains(backup, []byte(revokedValue)) {
		err = fmt.Errorf("a backup of %s has a revoked value", d.name)
	}
	return err
}

// mustHaveNoForks fails the test if the daemon has counted a fork since its latest start.
func (d *daemon) mustHaveNoForks() {
	d.t.Helper()
	forks, err := d.count("forks_total", d.name)
	if err != nil || forks > 0 {
		d.t.Errorf("%s (%s) has counted %d forks, with the error %v; want none", d.name, d.release.name, forks, err)
	}
}

//go:build long

package network

import (
	"context"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/testutil"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/swim"
)

// A peer does not show the metadata of a process at the address of its successor. The successor is
// a bare transport at first, so that its own metadata cannot arrive.
func TestMetadataStaysWithItsProcess(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	cluster := func(c *gossip.Config) { c.Cluster = "c" }
	a := fixture.ListenBare(t, "a", cluster)
	old := fixture.ListenBare(t, "b", cluster, fixture.Join(a), func(c *gossip.Config) { c.Metadata = []byte("old") })
	await := func(what string, cond func(gossip.Member) bool) gossip.Member {
		t.Helper()
		for e := range a.MemberEvents(ctx) {
			if e.Name == "b" && cond(e.Member) {
				return e.Member
			}
		}
		t.Fatalf("timed out waiting until %s; members: %+v", what, a.Members())
		return gossip.Member{}
	}
	await("the old metadata arrives", func(m gossip.Member) bool { return string(m.Metadata) == "old" })
	fixture.Must(t, old.Close()) // unlike Leave, this withdraws nothing
	await("the old process fails", func(m gossip.Member) bool { return m.State == transport.Failed })

	tr, err := swim.Start(ctx, swim.Config{Name: "b", Cluster: "c", Bind: testutil.Loopback() + ":0", Join: []string{a.Addr()}})
	fixture.Must(t, err)
	defer tr.Close(ctx)
	if m := await("the new process is listed", func(m gossip.Member) bool { return m.Addr == tr.Addr() }); m.Metadata != nil {
		t.Errorf("the new process has the metadata %q, want none", m.Metadata)
	}
	fixture.ListenBare(t, "b", cluster, fixture.Transport(tr), func(c *gossip.Config) { c.Metadata = []byte("new") })
	await("the new metadata arrives", func(m gossip.Member) bool { return string(m.Metadata) == "new" })
}

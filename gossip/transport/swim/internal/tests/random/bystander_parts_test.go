//go:build long

package random

import (
	"context"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/blob"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/group"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

const (
	// blobTimeout limits a Put or a Get between healthy nodes, which may try the sick stores first.
	blobTimeout = 20 * time.Second

	// groupTimeout limits a call to a group on a healthy node.
	groupTimeout = 15 * time.Second

	// leaseTTL is longer than a round, and shorter than the error of a wrong clock.
	leaseTTL = 50 * time.Minute
)

// groupNames lists the groups that every service joins.
var groupNames = []string{"memory", "stored"}

// A groupCopy is a running copy of a group.
type groupCopy struct {
	*group.Group
	leases model.Map[string]
}

func (b *bystanderRun) openParts(s *service) {
	ctx, cancel := context.WithTimeout(b.t.Context(), 5*time.Minute)
	defer cancel()
	var err error
	s.partsDir, s.copies = b.t.TempDir(), map[string]*groupCopy{}
	s.groups, err = group.Open(ctx, s.node, filepath.Join(s.partsDir, "groups"))
	fixture.Must(b.t, err)
	s.blobs, err = blob.Open(ctx, s.node, blob.Config{Dir: filepath.Join(s.partsDir, "blobs")})
	fixture.Must(b.t, err)
	s.blobDisk.UseForBlobs(s.blobs)
	for _, name := range groupNames {
		fixture.Must(b.t, s.join(ctx, name))
	}
}

func (s *service) join(ctx context.Context, name string) error {
	cfg := group.Config{Stored: name == "stored"}
	s.disk.Use(&cfg.Node)
	g, err := s.groups.Join(ctx, name, cfg)
	if err != nil {
		return err
	}
	s.copies[name] = &groupCopy{Group: g}
	return g.Attach("leases", &s.copies[name].leases)
}

// watchGroups checks that the healthy nodes see each other as alive in the groups, until stop is called.
// It ignores one node in one group, unless their names are empty.
func (b *bystanderRun) watchGroups(exceptNode, exceptGroup string) (stop func()) {
	var observers sync.WaitGroup
	ctx, cancel := context.WithCancel(b.t.Context())
	for _, s := range b.healthy {
		for name, c := range s.copies {
			observers.Go(func() {
				for e := range c.MemberEvents(ctx) {
					if id := b.healthyID(e.Name); id != "" && e.State != transport.Alive && (e.Name != exceptNode || name != exceptGroup) {
						b.failf("%s sees %s as %s in the group %s", s.id, id, e.State, name)
					}
				}
			})
		}
	}
	return func() { cancel(); observers.Wait() }
}

func (b *bystanderRun) writeLease(s *service, name string) {
	ctx, cancel := context.WithTimeout(b.t.Context(), groupTimeout)
	defer cancel()
	c, key := s.copies[name], fmt.Sprint(len(b.written))
	b.leases[name] = append(b.leases[name], key)
	if err := errors.Join(c.leases.SetTTL(ctx, key, s.id, leaseTTL), c.Confirm(ctx, gossip.Majority)); err != nil {
		b.failf("a write of %s to the group %s: %v", s.id, name, err)
	}
}

// checkLeases checks that the healthy nodes have all leases of the round that has ended.
func (b *bystanderRun) checkLeases() {
	for name, keys := range b.leases {
		for _, s := range b.healthy {
			if got := s.copies[name].leases.GetAll(keys...); len(got) != len(keys) {
				b.failf("%s has the leases %v in the group %s, want %v", s.id, got, name, keys)
			}
		}
	}
	clear(b.leases)
}

// rejoin makes a node leave a group and join it again, and waits until the healthy nodes list it.
func (b *bystanderRun) rejoin(s *service, name string) {
	defer b.watchGroups(s.name, name)()
	b.cluster.history.notef("%s leaves the group %s", s.id, name)
	ctx, cancel := context.WithTimeout(b.t.Context(), groupTimeout)
	defer cancel()
	if err := s.copies[name].Leave(ctx); err != nil {
		b.failf("%s cannot leave: %v", s.id, err)
		return
	}
	b.cluster.history.notef("%s joins the group %s", s.id, name)
	ctx, cancel = context.WithTimeout(b.t.Context(), groupTimeout)
	defer cancel()
	fixture.Must(b.t, s.join(ctx, name))
	c := s.copies[name]
	if err := c.Synced(ctx); err != nil {
		b.failf("%s does not sync the group %s: %v", s.id, name, err)
	}
	members := c.Members()
	self := members[slices.IndexFunc(members, func(m gossip.Member) bool { return m.Self })]
	for _, o := range b.healthy {
		for !slices.ContainsFunc(o.copies[name].Members(), func(m gossip.Member) bool { return isLive(m) && m.Incarnation == self.Incarnation }) {
			if time.Sleep(100 * time.Millisecond); ctx.Err() != nil {
				b.failf("%s does not see %s return to the group %s", o.id, s.id, name)
				return
			}
		}
	}
}

// copyBlob puts a blob on one healthy node, and reads it on another. It requests more copies than there
// are sick nodes, so a healthy node must have one.
func (b *bystanderRun) copyBlob(name string) {
	pair := some(b.rand, b.healthy, 2)
	ctx, cancel := context.WithTimeout(b.t.Context(), blobTimeout)
	defer cancel()
	ref, err := pair[0].blobs.Put(ctx, name, strings.NewReader(name), len(b.sick)+1)
	if err != nil {
		b.failf("Put of %s: %v", pair[0].id, err)
		return
	}
	ctx, cancel = context.WithTimeout(b.t.Context(), blobTimeout)
	defer cancel()
	content, err := pair[1].blobs.Get(ctx, ref)
	if err != nil {
		b.failf("Get of %s: %v", pair[1].id, err)
		return
	}
	defer content.Close()
	if got, err := io.ReadAll(content); err != nil || string(got) != name {
		b.failf("%s reads the blob %s as %q, %v", pair[1].id, name, got, err)
	}
}

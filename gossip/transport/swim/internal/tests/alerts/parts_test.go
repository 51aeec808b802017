//go:build system

package alerts

import (
	"context"
	"io"
	"strings"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/blob"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/group"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// A groupCopy is one node's copy of a stored group.
type groupCopy struct {
	host  *group.Host
	group *group.Group
	data  model.Map[string]
}

func (p *process) groupDir() string { return p.cfg.Dir + "-groups" }

// joinGroup opens the node's host if necessary, and joins a stored group.
func (p *process) joinGroup(name string) *groupCopy {
	p.cluster.world.t.Helper()
	return p.joinGroupWith(name, defaults)
}

// joinGroupWith is like joinGroup, but with settings for the group's node.
func (p *process) joinGroupWith(name string, cfg gossip.Config) *groupCopy {
	w := p.cluster.world
	w.t.Helper()
	g := &groupCopy{host: group.HostOf(p.node)}
	var err error
	if g.host == nil {
		g.host, err = group.OpenWith(w.ctx, p.node, group.HostConfig{Dir: p.groupDir(), Metrics: p.registry})
		w.must(err)
	}

	g.group, err = g.host.Join(w.ctx, name, group.Config{Stored: true, Node: cfg})
	w.must(err)
	w.must(g.group.Attach("data", &g.data))
	return g
}

// serve makes the copy write and delete keys from time to time.
func (g *groupCopy) serve(w *world, l *ledger) (stop func()) {
	return w.every(170*time.Second, func(ctx context.Context) { l.churn(ctx, g.group.Node, &g.data) })
}

const blobContent = "the content of a blob"

func (p *process) openBlobs() *blob.Store {
	w := p.cluster.world
	w.t.Helper()
	store, err := blob.Open(w.ctx, p.node, blob.Config{Dir: p.cfg.Dir + "-blobs"})
	w.must(err)
	return store
}

func (w *world) putBlob(store *blob.Store, copies int) blob.Ref {
	w.t.Helper()
	ref, err := store.Put(w.ctx, "blob", strings.NewReader(blobContent), copies)
	w.must(err)
	return ref
}

func (w *world) checkBlob(store *blob.Store, ref blob.Ref) {
	w.t.Helper()
	ctx, cancel := context.WithTimeout(w.ctx, time.Minute)
	defer cancel()
	r, err := store.Get(ctx, ref)
	w.must(err)
	defer r.Close()

	got, err := io.ReadAll(r)
	if string(got) != blobContent || err != nil {
		w.t.Errorf("the blob is %q, %v; want %q", got, err, blobContent)
	}
}

//go:build long || race

package group

import (
	"context"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// DropMessages drops the messages that arrive for g, as a full queue does, until resume is called. The
// member stays live.
func (g *Group) DropMessages() (resume func()) {
	endpoints := &g.endpoint.carrier.endpoints
	endpoints.Delete(g.name)
	return func() { endpoints.Store(g.name, g.endpoint) }
}

// NewDirectory returns a directory that is not attached, and a function that looks up its keys.
func NewDirectory() (_ model.Handle, has func(key string) bool) {
	d := &directory{host: new(Host)}
	d.Codec, _ = model.DefaultCodec[entry]() // Bind reports the same error
	return d, func(key string) bool {
		_, ok := d.Get(key)
		return ok
	}
}

// PublishAll corrects this node's entries, as the host does in the background.
func (h *Host) PublishAll(ctx context.Context) error { return h.publishAll(ctx) }

// SweepAt sweeps the directory once, as if the time were now, and returns the number of entries.
func (h *Host) SweepAt(now time.Time) int {
	h.newSweeper().sweep(h.ctx, now)
	return h.directory.Len()
}

package swim

import (
	"context"
	"errors"
	"sync"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport"
)

// renameContacts is how many of its former peers a renamed transport contacts.
const renameContacts = 4

var errNotReplaced = errors.New("swim: cannot rename: no newer process has taken over this node's name")

// Rename starts a new transport with the same settings and the given name, as described by
// [transport.Renamer]. It waits for t to stop, then contacts the process that replaced t and up to
// four members that t knew. The new transport has no seeds and no logger. Rename returns an error
// unless a newer process has taken over t's name.
func (t *Transport) Rename(ctx context.Context, name string) (transport.Transport, error) {
	replacement := t.replacement.Load()
	if replacement == nil {
		return nil, errNotReplaced
	}
	select {
	case <-t.done: // the port is free
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	cfg := t.cfg                                                  // no longer modified
	cfg.Name, cfg.Key, cfg.Join, cfg.Logger = name, nil, nil, nil // Keys includes Key, and the log queue is closed
	renamed, err := Start(ctx, cfg)
	if err != nil {
		return nil, err
	}
	// Contact specific incarnations, because seeds and bare addresses might lead to another
	// cluster.
	known := shuffled(t.roster.present())
	if len(known) == 0 {
		known = shuffled(t.roster.failed())
	}
	known = append(known[:min(len(known), renameContacts)], *replacement) // it may be the only node
	found := make(chan struct{})
	finish := sync.OnceFunc(func() { close(found) })
	renamed.wg.Go(func() {
		defer finish()
		renamed.pushPullAll(known, func(_ contact, err error) {
			if err == nil {
				finish()
			}
		})
	})
	select {
	case <-found:
		return renamed, nil
	case <-ctx.Done():
		_ = renamed.Close(ctx)
		return nil, ctx.Err()
	}
}

package main

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"sync/atomic"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
)

// keyReloader reloads -key-file. Unlike other files, it is reloaded only on SIGHUP: half of a key
// can be a valid key, so only the operator knows when the file is complete.
type keyReloader struct {
	name    string
	log     *slog.Logger
	pending atomic.Pointer[gossip.Node] // the node that awaits new keys, if any
	err     error                       // result of the last read; used only by reload
}

// reload gives the keys in the file to the pending node. If the file is invalid, the node keeps its
// keys, and reload returns the same error until the next SIGHUP.
func (f *keyReloader) reload() error {
	node := f.pending.Swap(nil)
	if node == nil {
		return f.err
	}
	keys, err := readSecrets(f.name, f.log)
	if err == nil {
		err = node.SetKeys(keys...)
	}
	if err != nil {
		f.err = fmt.Errorf("%w; keeping the previous keys", err)
		return f.err
	}
	f.err = nil
	f.log.Info("reloaded the key file", "keys", len(keys), "encrypts", len(keys[0]) > 0)
	return nil
}

// reloadOn reloads all files for each signal, until ctx is done.
func (d *daemon) reloadOn(ctx context.Context, hangups <-chan os.Signal) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-hangups:
		}
		if d.keyReloader != nil {
			d.keyReloader.pending.Store(d.node)
		}
		if err := d.node.Reload(ctx); err != nil {
			d.log.Error("received SIGHUP, but could not reload all files", "err", err)
		} else {
			d.log.Info("received SIGHUP and reloaded all files")
		}
	}
}

package gossip

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/streamio"
)

// dump writes a backup to a stream, once the node has caught up. The node need not have a store.
func dump(ctx context.Context, n *Node, stream io.ReadWriter) error {
	return guard(ctx, n, stream, func(stream io.ReadWriter) error {
		if err := n.Synced(ctx); err != nil {
			return fmt.Errorf("waiting for the node to catch up: %w", err)
		}
		return cmp.Or(n.store, n.recorder).backup(ctx, stream)
	})
}

// take reads either a dump from a stream, or the updates of a node at the other end.
func take(ctx context.Context, n *Node, stream io.ReadWriter, cfg SyncConfig) error {
	begin, isDump := make([]byte, len(syncPreface)), false
	err := guard(ctx, n, stream, func(stream io.ReadWriter) error {
		had, err := io.ReadFull(stream, begin)
		begin = begin[:had]
		if isDump = string(begin) != syncPreface; !isDump {
			return nil
		}
		if err != nil && !errors.Is(err, io.EOF) && !errors.Is(err, io.ErrUnexpectedEOF) {
			return err
		}
		return takeDump(ctx, n, io.MultiReader(bytes.NewReader(begin), stream), cfg)
	})
	if err != nil || isDump {
		return err
	}
	m := newMeeting(n, stream, cfg)
	m.watched.r = io.MultiReader(bytes.NewReader(begin), stream)
	return m.run(ctx)
}

// guard calls f with a view of the stream whose calls fail as soon as ctx ends or the node closes.
// If f fails, guard closes the stream.
func guard(ctx context.Context, n *Node, stream io.ReadWriter, f func(io.ReadWriter) error) error {
	running, stop := context.WithCancelCause(context.WithoutCancel(ctx))
	defer stop(nil)
	go func() {
		select {
		case <-ctx.Done():
			stop(ctx.Err())
		case <-n.done:
			stop(n.Err())
		case <-running.Done():
		}
	}()
	guarded := streamio.New(running, stream)
	err := f(guarded)
	if err == nil {
		return nil
	}
	guarded.Abort()
	if cause := cmp.Or(ctx.Err(), n.Err()); cause != nil && !errors.Is(err, cause) {
		return cause // the stream's error is only a consequence
	}
	return err
}

// dumpName begins the names of the temporary nodes that takeDump makes.
const dumpName = reserved + "dump "

// takeDump loads a backup into a temporary node in memory, and lets n follow that node until it has
// everything.
func takeDump(ctx context.Context, n *Node, r io.Reader, cfg SyncConfig) error {
	old, err := openBackup(ctx, Config{Name: fmt.Sprint(dumpName, rand.Uint64()), Cluster: n.cfg.Cluster, Transport: make(nowhere), passing: true}, r)
	if err != nil {
		return err
	}
	defer func() { _ = old.Close() }() // it has nothing to lose
	here, there := net.Pipe()
	ended := make(chan error, 1)
	go func() { ended <- newMeeting(old, there, SyncConfig{}).run(ctx) }()
	err = newMeeting(n, here, SyncConfig{ReadOnly: true, InSync: cfg.InSync}).run(ctx)
	_ = here.Close()
	return errors.Join(err, <-ended)
}

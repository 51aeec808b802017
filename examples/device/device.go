package main

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"time"

	"github.com/coder/websocket"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
)

// runDevice calls work, and meanwhile syncs node with the server at url whenever it is reachable.
// It then delivers the remaining writes. After nil, the server has every write that it can accept.
func runDevice(ctx context.Context, node *gossip.Node, url string, work func() error) error {
	liveCtx, endLive := context.WithCancel(ctx)
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		_ = syncWithRetry(liveCtx, node, url, true) // the final sync reports any lasting problem
	}()

	workErr := work()

	// End the live stream first, so that it cannot reconnect and replace the final one.
	endLive()
	<-ended

	syncErr := syncWithRetry(ctx, node, url, false)
	return errors.Join(workErr, syncErr)
}

// syncWithRetry reconnects until ctx ends. Unless live is set, it returns after the first success.
func syncWithRetry(ctx context.Context, node *gossip.Node, url string, live bool) error {
	for {
		err := syncOnce(ctx, node, url, live)
		switch {
		case err == nil && !live:
			return nil
		case errors.Is(err, gossip.ErrClosed), errors.Is(err, gossip.ErrReplaced):
			return err
		case ctx.Err() != nil:
			return ctx.Err()
		}

		// Retry after any other result, including ErrNameTaken. The delay is random, so that
		// devices don't all return at once.
		slog.Info("offline", "err", err)
		select {
		case <-time.After(time.Second + rand.N(time.Second)):
		case <-ctx.Done():
			return errors.Join(ctx.Err(), err)
		}
	}
}

// syncOnce syncs node with the server at url over one WebSocket.
func syncOnce(ctx context.Context, node *gossip.Node, url string, live bool) error {
	dialCtx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	ws, _, err := websocket.Dial(dialCtx, url, nil) //nolint:bodyclose // Dial closes the body
	if err != nil {
		return fmt.Errorf("connecting to %s: %w", url, err)
	}

	// The connection outlives ctx, so that a canceled Sync can tell the server that it is stopping.
	conn := websocket.NetConn(context.WithoutCancel(ctx), ws, websocket.MessageBinary)
	defer conn.Close()
	return node.Sync(ctx, conn, gossip.SyncConfig{Live: live})
}

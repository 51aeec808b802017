//go:build !js

package main

import (
	"context"
	"io"

	"github.com/coder/websocket"
)

// dial opens a WebSocket. The connection outlives ctx, so that a canceled Sync can tell the server
// that it is stopping.
func dial(ctx context.Context, url string) (io.ReadWriteCloser, error) {
	ws, _, err := websocket.Dial(ctx, url, nil) //nolint:bodyclose // Dial closes the body
	if err != nil {
		return nil, err
	}
	return websocket.NetConn(context.WithoutCancel(ctx), ws, websocket.MessageBinary), nil
}

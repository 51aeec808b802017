package main

import (
	"context"
	"io"

	"github.com/insecure-scuttlebutt/scuttlebutt/examples/device/internal/bridge"
)

// dial opens a WebSocket, which outlives ctx.
//
// It avoids github.com/coder/websocket, whose v1.8.17 cannot safely close a socket in a browser.
// Its Close freezes a tab in Firefox if the connection then fails, and a canceled Dial leaves the
// socket open.
func dial(ctx context.Context, url string) (io.ReadWriteCloser, error) {
	return bridge.Dial(ctx, url)
}

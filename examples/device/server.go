package main

import (
	"context"
	"crypto/rand"
	"log/slog"
	"net/http"
	"time"

	"github.com/coder/websocket"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
)

const (
	// excludeAfter limits how long a server waits, after a crash, for the devices that were
	// connected. Until then, it collects no tombstones unless most of them are back.
	excludeAfter = 7 * 24 * time.Hour

	// leaveTimeout limits a shutdown. The last server would otherwise wait for every download.
	leaveTimeout = 10 * time.Second
)

// startServer starts a cluster of one server. Several servers would share the key, and set Join.
func startServer(ctx context.Context, name, dir string) (*gossip.Node, error) {
	key := make([]byte, 32)
	_, _ = rand.Read(key) // it never fails

	return gossip.Start(ctx, gossip.Config{
		Name:         name,
		Dir:          dir,
		Bind:         "127.0.0.1:0",
		Key:          key,
		ExcludeAfter: excludeAfter,
	})
}

// stopServer stops a server, which ends its streams. The devices resume when they reconnect.
func stopServer(node *gossip.Node) error {
	ctx, cancel := context.WithTimeout(context.Background(), leaveTimeout)
	defer cancel()
	return node.Leave(ctx)
}

// syncHandler syncs node with each device that opens a WebSocket. A device can read and write all
// data, so a real server authenticates the request first.
func syncHandler(node *gossip.Node) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		ws, err := websocket.Accept(w, r, nil)
		if err != nil {
			return // Accept has sent the error
		}

		ctx := context.WithoutCancel(r.Context()) // the stream ends with the connection or the node
		conn := websocket.NetConn(ctx, ws, websocket.MessageBinary)
		defer conn.Close()

		err = node.Sync(ctx, conn, gossip.SyncConfig{Live: true, Client: true})
		if err != nil {
			slog.Info("device disconnected", "addr", r.RemoteAddr, "err", err)
		}
	}
}

package main

import (
	"log/slog"
	"net/http"

	"github.com/coder/websocket"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
)

// syncHandler syncs node with each device that opens a WebSocket. A device can read and write all
// data, so a real server authenticates the request first.
func syncHandler(node *gossip.Node) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		ws, err := websocket.Accept(w, r, nil)
		if err != nil {
			return // Accept has sent the error
		}
		conn := websocket.NetConn(r.Context(), ws, websocket.MessageBinary)
		defer conn.Close()

		err = node.Sync(r.Context(), conn, gossip.SyncConfig{Live: true, Client: true})
		if err != nil {
			slog.Info("device disconnected", "addr", r.RemoteAddr, "err", err)
		}
	}
}

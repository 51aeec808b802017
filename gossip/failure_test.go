//go:build long || race

// CI runs these tests only with the race detector.

package gossip

import (
	"context"
	"crypto/tls"
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/swim"
)

type loopbackRenamer struct{ transport.Transport }

func (loopbackRenamer) Rename(ctx context.Context, name string) (transport.Transport, error) {
	return swim.Start(ctx, swim.Config{Name: name, Bind: "127.0.0.1:0"})
}

// A handoff node is given a transport, so it must drop every setting of the built-in one.
func TestHandoffNodeDropsNetworkSettings(t *testing.T) {
	cfg := Config{
		Name: "a", Advertise: "127.0.0.1:1", Join: []string{"127.0.0.1:2"}, CompressAbove: 1,
		Key: make([]byte, 16), TLS: new(tls.Config), TLSSharedName: "web.example",
	}
	n, err := startHandoffNode(t.Context(), cfg.withDefaults(), loopbackRenamer{})
	if err != nil {
		t.Fatal(err)
	}
	if err := n.Close(); err != nil {
		t.Error(err)
	}
}

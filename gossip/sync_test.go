package gossip

import (
	"context"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/memnet"
)

// A slow stream holds nobody up, and little waits for it. What is overwritten before its turn comes is
// not sent: in the end the slow node has all that counts.
func TestSyncSlowly(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		all := loners(t, "a", "b")
		a, b := all[0], all[1]
		c := startOn(t, memnet.New(memnet.Config{}), "c")
		ctx, cancel := context.WithCancel(t.Context())
		slow, _ := connect(ctx, a, SyncConfig{Live: true}, b, SyncConfig{Live: true}, 100_000)
		fast, _ := meet(t, ctx, a, c, SyncConfig{Live: true})
		arrived := overwrite(t, a)
		eventually(t, time.Second, "c, whose stream is fast, has all", arrived(c))
		if n := a.streams.to("b").queue.waiting(); n > 4<<20 {
			t.Errorf("%d bytes wait", n)
		}
		eventually(t, 5*time.Minute, "b has all that counts", agree(a, b, c))
		cancel()
		stopped(t, slow)
		stopped(t, fast)
	})
}

// framed returns a stream with these frames: kind, content, and so on.
func framed(parts ...any) string {
	w := frameWriter{buf: []byte(syncPreface)}
	for i := 0; i < len(parts); i += 2 {
		w.add(parts[i].(frameKind), func(b []byte) []byte { return append(b, parts[i+1].(string)...) })
	}
	return string(w.buf)
}

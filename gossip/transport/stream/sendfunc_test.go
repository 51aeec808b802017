package stream_test

import (
	"errors"
	"strings"
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/testutil"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/stream"
)

// Messages from SendFunc arrive in order with those from Send. Reusing freed buffers corrupts no
// message.
func TestSendFunc(t *testing.T) {
	t.Parallel()
	for _, mode := range modes {
		t.Run(mode.name, func(t *testing.T) {
			w := newTestNet(t)
			var b *node
			a := w.start("a", mode.set)
			b = w.start("b", func(c *stream.Config) {
				mode.set(c)
				c.Deliver = func(msg []byte) {
					b.got <- string(msg)
					clear(msg)
					b.Free(msg)
				}
			})
			var want []string
			bytes := 0
			for i := range 60 {
				m := strings.Repeat(string(rune('a'+i%26)), i*i*50)
				want = append(want, m)
				bytes += len(m)
				if i%3 == 0 {
					a.send("b", m)
					continue
				}
				if err := a.SendFunc("b", len(m)+10, func(b []byte) []byte { return append(b, m...) }); err != nil {
					t.Fatal(err)
				}
			}
			b.expect(want...)
			testutil.Eventually(t, "all messages are counted", func() bool { return a.Counters()["streams_out"] == 60 })
			if got := a.Counters()["stream_bytes_out"]; got != uint64(bytes) {
				t.Errorf("%d bytes were counted, want %d", got, bytes)
			}
			err := a.SendFunc("b", 4<<20+1, func([]byte) []byte { panic("encode was called for a rejected message") })
			if !errors.Is(err, transport.ErrTooLarge) {
				t.Errorf("one byte too many: %v, want %v", err, transport.ErrTooLarge)
			}
		})
	}
}

//go:build long || race

package network

import (
	"io"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
)

// A reply that does not fit in the caller's receive buffer survives Close, although the caller keeps
// writing and reads late. Once the reply has arrived, writes fail.
func TestClosedCallDeliversReply(t *testing.T) {
	t.Parallel()
	inEachMode(t, func(t *testing.T, mode fixture.Option) {
		a, _, l := startPair(t, mode)
		near, far := openCall(t, a, l)
		writeEvents := func(n int) (err error) {
			for ; n > 0 && err == nil; n-- {
				time.Sleep(10 * time.Millisecond)
				_, err = near.Write([]byte("event"))
			}
			return err
		}
		const size = 512 << 10
		go func() {
			_, _ = far.Write(make([]byte, size))
			_ = far.Close()
		}()
		_ = writeEvents(100) // fails if the buffer is large enough after all
		if n, err := io.Copy(io.Discard, near); n != size || err != nil {
			t.Errorf("read %d bytes, %v; want %d, nil", n, err, size)
		}
		if writeEvents(200) == nil {
			t.Error("200 writes to a closed call succeeded, want an error")
		}
	})
}

package stream

import (
	"runtime"
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/testutil"
)

func TestCompressorMemoryOnManyProcessors(t *testing.T) {
	t.Parallel()
	testutil.Subprocess(t, func(t *testing.T) {
		msg := make([]byte, 200<<10)
		allocated := func(processors int) uint64 {
			runtime.GOMAXPROCS(processors)
			var before, after runtime.MemStats
			runtime.ReadMemStats(&before)
			c, err := newCompressor(1)
			if err != nil {
				t.Fatal(err)
			}
			for range 64 {
				c.compress(nil, msg)
			}
			runtime.ReadMemStats(&after)
			return after.TotalAlloc - before.TotalAlloc
		}
		few := allocated(4)
		many := allocated(64)
		if many > 2*few {
			t.Errorf("compressing allocates %d bytes on 64 processors, and %d on 4; want about the same", many, few)
		}
	})
}

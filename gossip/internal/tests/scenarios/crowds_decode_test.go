//go:build long || race

package scenarios

import (
	"net/netip"
	"runtime"
	"sync"
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// A codec finishes its plans during its first read, which many callers may make at once.
func TestConcurrentFirstDecodes(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(8))
	type endpoint[A any] struct {
		Addr A
		Zone string
	}
	for range 100 {
		decodeAtOnce(t, endpoint[string]{"10.0.0.1", "eu"})
		decodeAtOnce(t, endpoint[netip.Addr]{netip.MustParseAddr("10.0.0.1"), "eu"})
	}
}

func decodeAtOnce[V comparable](t *testing.T, want V) {
	writer, err := model.DefaultCodec[V]()
	fixture.Must(t, err)
	b, err := writer.Append(nil, want)
	fixture.Must(t, err)
	reader, err := model.DefaultCodec[V]()
	fixture.Must(t, err)

	var wg sync.WaitGroup
	for range 8 {
		wg.Go(func() {
			if got, err := reader.Decode(b); got != want || err != nil {
				t.Errorf("Decode = %v, %v; want %v", got, err, want)
			}
		})
	}
	wg.Wait()
}

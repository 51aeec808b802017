package membercache_test

import (
	"sync"
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/util/membercache"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport"
)

// The list is built once for each change. Each caller gets its own copy, without the mutex.
func TestCache(t *testing.T) {
	var (
		mu    sync.Mutex
		cache membercache.Cache
	)
	name, builds := "a", 0
	build := func() ([]transport.Member, <-chan struct{}) {
		builds++
		return []transport.Member{{Name: name}}, nil
	}
	first, _ := cache.Get(&mu, build)
	first[0].Name = "modified"
	if got, _ := cache.Get(nil, build); got[0].Name != "a" || builds != 1 {
		t.Errorf("got %q after %d builds, want a after 1", got[0].Name, builds)
	}
	name = "b"
	cache.Reset()
	if got, _ := cache.Get(&mu, build); got[0].Name != "b" {
		t.Errorf("after Reset: got %q, want b", got[0].Name)
	}
}

//go:build long

package virtual

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/testutil"
)

// diskUse returns the apparent size of a directory and its files, and the size of their blocks.
func diskUse(t *testing.T, dir string) (apparent, allocated int64) {
	t.Helper()
	fixture.Must(t, filepath.Walk(dir, func(_ string, info fs.FileInfo, err error) error {
		if err == nil {
			apparent += info.Size()
			allocated += info.Sys().(*syscall.Stat_t).Blocks * 512
		}
		return err
	}))
	return apparent, allocated
}

func countDescriptors(t *testing.T) int {
	t.Helper()
	open, err := os.ReadDir("/proc/self/fd")
	fixture.Must(t, err)
	return len(open)
}

// A process can run many stored nodes, because a small, idle one takes little disk space and memory,
// and three descriptors.
func TestStoredNodesAreCheap(t *testing.T) {
	testutil.Subprocess(t, func(t *testing.T) { bubble.Test(t, testStoredNodesAreCheap) })
}

func testStoredNodesAreCheap(t *testing.T) {
	const count, sharedDescriptors = 20, 8
	base, nodes := t.TempDir(), make([]*fixture.Node, count)
	dir := func(i int) string { return filepath.Join(base, fmt.Sprint(i)) }
	before := countDescriptors(t)
	check := func(when string) {
		t.Helper()
		synctest.Wait()
		for i := range nodes {
			if apparent, allocated := diskUse(t, dir(i)); max(apparent, allocated) > 256<<10 {
				t.Fatalf("%s: node %d has a size of %d and takes %d bytes, want at most 256 KiB", when, i, apparent, allocated)
			}
		}
		if got, want := countDescriptors(t)-before, 3*count+sharedDescriptors; got > want {
			t.Fatalf("%s: the nodes hold %d descriptors, want at most %d", when, got, want)
		}
	}
	start := func() {
		for i := range nodes {
			nodes[i] = fixture.StartAlone(t, "a", fixture.Dir(dir(i)))
		}
	}
	stop := func() {
		for _, n := range nodes {
			fixture.Must(t, n.Close())
		}
		if got := countDescriptors(t); got != before {
			t.Errorf("%d descriptors are open after Close, want %d", got, before)
		}
	}

	start()
	check("new")
	value := strings.Repeat("v", 10<<10)
	for _, n := range nodes {
		for key := range 5 {
			n.Set(t, fmt.Sprint(key), value)
		}
	}
	check("after some writes")
	stop()
	start()
	check("after a restart")

	heap := fixture.LiveHeap()
	for _, n := range nodes {
		n.Set(t, "0", strings.Repeat(value, 20))
		n.Set(t, "0", value)
	}
	time.Sleep(2 * time.Minute)
	check("after large writes")
	if got := (fixture.LiveHeap() - heap) / count; got > 300<<10 { // the engine may still have the value
		t.Errorf("large writes left %d bytes on the heap of each node, want at most 300 KiB", got)
	}
	stop()
	start()
	check("after another restart")
	for i, n := range nodes {
		if !n.Has("0", value)() || n.Map.Len() != 5 {
			t.Errorf("node %d has %d keys or an old value, want 5 keys", i, n.Map.Len())
		}
	}
}

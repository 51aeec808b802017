package gossip_test

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/testutil"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// Two copies of one folder are started at the same time on two machines, where no lock keeps them
// apart. When they meet, the later one ends and says why. The first goes on, and nothing is lost:
// what the other wrote is there when it is started again.
func TestTwoCopiesTogether(t *testing.T) {
	t.Parallel()
	ctx, dir := t.Context(), t.TempDir()
	folders := []string{filepath.Join(dir, "first"), filepath.Join(dir, "second")}
	open := func(name, folder string, join ...string) (*gossip.Node, *model.Map[string]) {
		t.Helper()
		cfg := swimConfig(name)
		cfg.Join = join
		n, err := gossip.Start(ctx, gossip.Config{Name: name, Transport: startSwim(t, cfg), Dir: folder})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = n.Close() }) // it may have stopped
		m := new(model.Map[string])
		if err := n.Attach("s", m); err != nil {
			t.Fatal(err)
		}
		return n, m
	}
	origin, m := open("x", folders[0])
	if err := errors.Join(m.Set(ctx, "before", "v"), origin.Close(), os.CopyFS(folders[1], os.DirFS(folders[0]))); err != nil {
		t.Fatal(err)
	}

	first, firstMap := open("x", folders[0])
	second, secondMap := open("x", folders[1])
	if one, two := first.Status().Self, second.Status().Self; one == two {
		t.Errorf("both write as %v", one)
	}
	if err := errors.Join(firstMap.Set(ctx, "by the first", "v"), secondMap.Set(ctx, "by the second", "v")); err != nil {
		t.Fatal(err)
	}
	other, otherMap := open("other", "", first.Status().Addr, second.Status().Addr)
	select {
	case <-second.Done():
	case <-time.After(testutil.Timeout):
		t.Fatal("both go on")
	}
	if err := second.Err(); !errors.Is(err, gossip.ErrNameTaken) {
		t.Errorf("the second ends with %v, want ErrNameTaken", err)
	}
	if err := firstMap.Set(ctx, "after", "v"); err != nil {
		t.Errorf("the first does not write any more: %v", err)
	}
	testutil.Eventually(t, "what the first wrote is elsewhere", func() bool { return has(otherMap, "before", "by the first", "after") })

	if err := errors.Join(second.Close(), first.Leave(ctx)); err != nil && !errors.Is(err, gossip.ErrNameTaken) {
		t.Fatal(err)
	}
	again, againMap := open("x", folders[1], other.Status().Addr)
	for _, m := range []*model.Map[string]{againMap, otherMap} {
		testutil.Eventually(t, "all is there", func() bool { return has(m, "before", "by the first", "by the second", "after") })
	}
	if forks := other.Status().Stats.Forks + again.Status().Stats.Forks; forks > 0 {
		t.Errorf("%d updates had two contents", forks)
	}
}

// has reports whether a map has all of these keys.
func has(m *model.Map[string], keys ...string) bool {
	for _, key := range keys {
		if _, ok := m.Get(key); !ok {
			return false
		}
	}
	return true
}

package gossip_test

import (
	"errors"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/testutil"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// Two processes of one name that could not see each other when they started: when
// a third connects them the later one stops by itself and says why; the earlier one
// goes on, and nobody else is disturbed.
func TestNamesakesMeetLater(t *testing.T) {
	t.Parallel()
	first, firstMap := startQuick(t, "x")
	later, laterMap := startQuick(t, "x")
	ctx := t.Context()
	if err := errors.Join(firstMap.Set(ctx, "first", "v"), laterMap.Set(ctx, "later", "v")); err != nil {
		t.Fatal(err)
	}
	c, cMap := startQuick(t, "c", first.Status().Addr)
	_, dMap := startQuick(t, "d", c.Status().Addr, later.Status().Addr)

	select {
	case <-later.Done():
	case <-time.After(testutil.Timeout):
		t.Fatal("the later x goes on")
	}
	if err := later.Err(); !errors.Is(err, gossip.ErrNameTaken) || !errors.Is(err, gossip.ErrClosed) {
		t.Errorf("later.Err() = %v, want ErrNameTaken and ErrClosed", err)
	}
	if err := laterMap.Set(ctx, "k", "v"); !errors.Is(err, gossip.ErrNameTaken) {
		t.Errorf("Set on the later x: %v, want ErrNameTaken", err)
	}
	if err := first.Err(); err != nil {
		t.Errorf("the first x stopped: %v", err)
	}
	if err := firstMap.Set(ctx, "after", "v"); err != nil {
		t.Fatal(err)
	}
	testutil.Eventually(t, "c and d have what the first x writes", func() bool {
		_, one := cMap.Get("after")
		_, two := dMap.Get("after")
		return one && two
	})

	// A third x is refused, unless the first is too busy to answer in time. In that case the third
	// has replaced it, and exactly one of the two stops when they meet.
	third, err := gossip.Start(ctx, gossip.Config{Name: "x", Bind: testutil.Loopback() + ":0", Join: []string{c.Status().Addr}})
	if err == nil {
		defer third.Close()
		testutil.Eventually(t, "one x stops", func() bool { return third.Err() != nil || first.Err() != nil })
		if err = third.Err(); err == nil && errors.Is(first.Err(), gossip.ErrNameTaken) {
			return
		}
	}
	if !errors.Is(err, gossip.ErrNameTaken) {
		t.Errorf("the third x: %v, want ErrNameTaken", err)
	}
	if err := first.Err(); err != nil {
		t.Errorf("the first x stopped: %v", err)
	}
}

// startQuick starts a node whose membership exchanges lists every second.
func startQuick(t *testing.T, name string, join ...string) (*gossip.Node, *model.Map[string]) {
	t.Helper()
	cfg := swimConfig(name)
	cfg.Join = join
	n, err := gossip.Start(t.Context(), gossip.Config{Name: name, Transport: startSwim(t, cfg)})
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

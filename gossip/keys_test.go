package gossip_test

import (
	"errors"
	"fmt"
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/testutil"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/memnet"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// The key of a cluster changes one node at a time, by restarts and while nodes run, from
// none to one and to another. What was written meanwhile is everywhere, at once.
func TestRollingKeys(t *testing.T) {
	t.Parallel()
	one, two := []byte("0123456789abcdef"), []byte("fedcba9876543210")
	names := []string{"a", "b", "c"}
	nodes, maps := map[string]*gossip.Node{}, map[string]*model.Map[string]{}
	begin := func(name, bind string, keys ...[]byte) {
		cfg := gossip.Config{Name: name, Bind: bind, Keys: keys}
		for _, n := range nodes {
			cfg.Join = append(cfg.Join, n.Status().Addr)
		}
		nodes[name], maps[name] = start(t, cfg)
	}
	written := 0
	write := func(what string) {
		t.Helper()
		for _, m := range maps {
			if err := m.Set(t.Context(), fmt.Sprint(written), what); err != nil {
				t.Fatal(err)
			}
			written++
		}
		testutil.Eventually(t, what+": all nodes have all", func() bool {
			for _, m := range maps {
				if m.Len() != written {
					return false
				}
			}
			return true
		})
	}
	for _, name := range names {
		begin(name, "", nil)
	}
	write("none")
	for _, keys := range [][][]byte{{nil, one}, {one, nil}, {one}} {
		for _, name := range names {
			bind := nodes[name].Status().Addr
			_ = nodes[name].Close() // as if it had crashed
			delete(nodes, name)
			delete(maps, name)
			begin(name, bind, keys...)
			write(fmt.Sprintf("%s restarted with keys %q", name, keys))
		}
	}
	for _, keys := range [][][]byte{{one, two}, {two, one}, {two}} {
		for _, name := range names {
			if err := nodes[name].SetKeys(keys...); err != nil {
				t.Fatal(err)
			}
			write(fmt.Sprintf("%s has keys %q", name, keys))
		}
	}
	if err := nodes["a"].SetKeys([]byte("short")); err == nil {
		t.Error("a key of 5 bytes is taken")
	}
	write("the keys are still good")
	_ = nodes["a"].Close()
	if err := nodes["a"].SetKeys(one); !errors.Is(err, gossip.ErrClosed) {
		t.Errorf("after Close: %v, want ErrClosed", err)
	}
}

func TestSetKeysWithoutAny(t *testing.T) {
	tr, err := memnet.New(memnet.Config{}).Join("a")
	if err != nil {
		t.Fatal(err)
	}
	n, err := gossip.Start(t.Context(), gossip.Config{Name: "a", Transport: tr})
	if err != nil {
		t.Fatal(err)
	}
	defer n.Close()
	if err := n.SetKeys(nil); !errors.Is(err, errors.ErrUnsupported) {
		t.Errorf("SetKeys with a transport that has none: %v, want ErrUnsupported", err)
	}
}

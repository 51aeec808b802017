package gossip_test

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/testutil"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// Config.MaxUpdate changes one node at a time, up and down, by restarts: nothing is lost, and
// what any node writes is everywhere, however large.
func TestRollingMaxUpdate(t *testing.T) {
	t.Parallel()
	nodes, maps := make([]*gossip.Node, 3), make([]*model.Map[string], 3)
	begin := func(i, maxUpdate int) {
		cfg := gossip.Config{Name: string(rune('a' + i)), MaxUpdate: maxUpdate}
		for _, n := range nodes {
			if n != nil {
				cfg.Join = append(cfg.Join, n.Status().Addr)
			}
		}
		nodes[i], maps[i] = start(t, cfg)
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
	for i := range nodes {
		begin(i, 0)
	}
	write("all have the default")
	for _, size := range []int{15 << 20, 4 << 10} {
		for i := range nodes {
			if err := nodes[i].Leave(context.Background()); err != nil {
				t.Fatal(err)
			}
			nodes[i] = nil
			begin(i, size)
			write(fmt.Sprintf("%c has a MaxUpdate of %d", 'a'+i, size))
			if i == 0 && size > 1<<20 {
				if err := maps[0].Set(t.Context(), "large", strings.Repeat("v", gossip.Size(1<<20+1<<18, 5<<20))); err != nil {
					t.Fatal(err)
				}
				written++
				write("a value that only one node may write")
			}
		}
	}
}

//go:build long

package swim_test

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/swim/internal/testhook"
)

// In a cluster where every node is a seed, the number of lookups per node does not depend on the
// number of seeds. The seeds still heal a partition, and a name that moves to another node is still
// followed.
func TestSettledClusterLooksUpLittle(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T, nw network) {
		const nodes, minutes = 12, 5
		var (
			records sync.Map // of netip.AddrPort, by name
			lookups atomic.Int64
			names   []string
			addrs   []string
			all     []*testNode
		)
		for i := range nodes {
			at := nw.NewAddr()
			names, addrs = append(names, fmt.Sprint("n", i)), append(addrs, at.String())
			records.Store(names[i], at)
		}
		for i, name := range names {
			cfg := nw.defaults(name, names[:nodes/2]...)
			cfg.Discover = func(context.Context) ([]string, error) { return names[nodes/2:], nil }
			cfg.Bind, cfg.RemoveAfter = addrs[i], time.Second // only the seeds can heal a partition
			testhook.HooksOf(&cfg).ResolveHost = func(_ context.Context, seed string, _ uint16) ([]netip.AddrPort, error) {
				lookups.Add(1)
				at, _ := records.Load(seed)
				return []netip.AddrPort{at.(netip.AddrPort)}, nil
			}
			all = append(all, start(t, cfg))
		}
		expect := func(when string, after time.Duration, want int) {
			t.Helper()
			time.Sleep(after)
			for i, n := range all {
				if got := liveNames(n); len(got) != want {
					t.Fatalf("%s, n%d lists %q, want %d members", when, i, got, want)
				}
			}
		}
		expect("after the start", time.Minute, nodes)
		lookups.Store(0)
		expect("when settled", minutes*time.Minute, nodes)
		if got := lookups.Load() / (nodes * minutes); got > 8 { // attempts are at least 7.5 seconds apart
			t.Errorf("each node made %d lookups a minute, want at most 8", got)
		}

		for i, n := range all {
			n.block(func(to string) bool { return slices.Index(addrs, to)%2 != i%2 })
		}
		expect("during a partition", 3*time.Minute, nodes/2)
		for _, n := range all {
			n.block(nil)
		}
		expect("after the partition", 2*time.Minute, nodes)

		records.Store(names[0], netip.MustParseAddrPort(start(t, nw.defaults("new")).Addr()))
		expect("after a name has moved", 5*time.Minute, nodes+1)
	})
}

package swim_test

import (
	"fmt"
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/testutil"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/swim"
)

// TestAddressMoves: the address of a node that died goes to one of another deployment, with the
// same cluster name and key, and be it with the same names. The two stay apart, and the first one
// finds its member failed.
func TestAddressMoves(t *testing.T) {
	t.Parallel()
	for _, names := range []string{"cab", "xyz"} {
		t.Run("names "+names, func(t *testing.T) {
			t.Parallel()
			virtual(t, func(t *testing.T, nw network) {
				deploy := func(names, at string) (all []*swim.Transport) {
					for i, name := range names {
						cfg := nw.config(string(name))
						cfg.Key = []byte("0123456789abcdef")
						if i == 0 && at != "" {
							cfg.Bind = at
						}
						for _, tr := range all {
							cfg.Join = append(cfg.Join, tr.Addr())
						}
						all = append(all, start(t, cfg))
					}
					for _, tr := range all {
						for _, name := range names {
							await(t, tr, string(name), transport.Alive)
						}
					}
					return all
				}
				first := deploy("abc", "")
				first, gone := first[:2], first[2] // of which nobody has the address as a seed
				kill(gone)
				second := deploy(names, gone.Addr()) // while the others believe that c is there
				for _, tr := range first {
					await(t, tr, "c", transport.Failed)
				}
				dials := func() (n uint64) {
					for _, tr := range first {
						n += tr.Counters()["joins_failed"]
					}
					return n
				}
				before := dials()
				testutil.Eventually(t, "they have looked for c again and again", func() bool { return dials() > before+20 })
				addrs := map[string]int{}
				for i, tr := range append(first, second...) {
					list, _ := tr.Members()
					for _, m := range list {
						if m.State == transport.Alive {
							addrs[fmt.Sprint(i < 2, m.Addr)]++
						}
					}
					if want := 3; len(list) != want {
						t.Errorf("%+v: %d members, want %d", list, len(list), want)
					}
				}
				if len(addrs) != 5 { // 2 and 3: none is known on both sides
					t.Errorf("addresses known by side: %v, want 2 and 3", addrs)
				}
				for _, tr := range second {
					if err := tr.Err(); err != nil {
						t.Errorf("one of the second deployment stopped: %v", err)
					}
				}
			})
		})
	}
}

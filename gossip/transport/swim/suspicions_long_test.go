//go:build long || race

// CI runs these tests only with the race detector.

package swim_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/swim"
)

// A member that reaches only the seed stays live there, although all others keep suspecting it.
func TestPartlyReachableMemberStaysLive(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T, nw network) {
		seed := start(t, nw.attach(swim.Config{Name: "seed", Bind: "127.0.0.1:0"}))
		join := func(name string) *testNode {
			return start(t, nw.attach(swim.Config{Name: name, Bind: "127.0.0.1:0", Join: []string{seed.Addr()}}))
		}
		walled := join("walled")
		var others []*testNode
		for i := range 14 {
			others = append(others, join(fmt.Sprint("n", i)))
		}
		time.Sleep(10 * time.Second)
		walled.block(func(addr string) bool { return addr != seed.Addr() })
		for _, n := range others {
			n.block(func(addr string) bool { return addr == walled.Addr() })
		}
		for begin := time.Now(); time.Since(begin) < 3*time.Minute; time.Sleep(50 * time.Millisecond) {
			if p, _ := seed.parts.Roster.Find("walled"); p.State != transport.Alive {
				t.Fatalf("after %v, the seed lists the member as %v, want alive", time.Since(begin), p.State)
			}
		}
		kill(walled)
		await(t, seed, "walled", transport.Failed)
	})
}

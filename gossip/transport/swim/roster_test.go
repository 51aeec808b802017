package swim

import (
	"fmt"
	"maps"
	"math/rand"
	"net"
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport"
)

// Whatever happens to members, the changes add up to the list, and the addresses of those that are present are
// those of the list.
func TestChangesAddUp(t *testing.T) {
	t.Parallel()
	r := newRoster(Config{MaxMembers: 8, RemoveAfter: time.Minute, SuspicionMult: 1, ProbeInterval: time.Second}, transport.Member{Name: "self", Self: true})
	rng, seen := rand.New(rand.NewSource(1)), map[string]transport.Member{}
	const steps, ports = 2000, 6
	for step := range steps {
		for range rng.Intn(4) {
			switch name := fmt.Sprint(rng.Intn(12)); rng.Intn(9) {
			case 0:
				r.sweep(time.Now().Add(time.Hour))
				if r.count[transport.Alive] != len(r.peers) {
					t.Fatalf("step %d: an hour later members are in the states %v, want all alive", step, r.count)
				}
			case 1, 2, 3:
				r.join(&memberlist.Node{Name: name, Addr: net.IP{127, 0, 0, 1}, Port: uint16(rng.Intn(ports))})
			default:
				r.set(name, transport.State(rng.Intn(len(r.count))))
			}
		}
		if step == steps-1 {
			r.close()
		}
		changes, _ := r.changes()
		for _, m := range changes {
			if seen[m.Name] = m; m.Addr == "" && m.State == transport.Left {
				delete(seen, m.Name)
			}
		}
		all, _ := r.members()
		want, present := map[string]transport.Member{}, map[string]bool{}
		for _, m := range slices.DeleteFunc(all, func(m transport.Member) bool { return m.Self }) {
			want[m.Name], present[m.Addr] = m, present[m.Addr] || m.State <= transport.Suspect
		}
		if again, _ := r.changes(); !maps.Equal(seen, want) || len(again) > 0 {
			t.Fatalf("step %d: the changes come to %v, want %v; then there are %v", step, seen, want, again)
		}
		for port := range ports {
			if a := fmt.Sprint("127.0.0.1:", port); !r.closed && r.isPresent(netip.MustParseAddrPort(a)) != present[a] {
				t.Fatalf("step %d: somebody is present at %s: want %t of %v", step, a, present[a], want)
			}
		}
	}
}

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
		changes, _ := (&Transport{roster: r}).Changes()
		for _, m := range changes {
			if seen[m.Name] = m; m.Addr == "" && m.State == transport.Left {
				delete(seen, m.Name)
			}
		}
		all, _ := r.members()
		want, live := map[string]transport.Member{}, map[string]bool{}
		for _, m := range slices.DeleteFunc(all, func(m transport.Member) bool { return m.Self }) {
			want[m.Name], live[m.Addr] = m, live[m.Addr] || m.State <= transport.Suspect
		}
		if again, _ := (&Transport{roster: r}).Changes(); !maps.Equal(seen, want) || len(again) > 0 {
			t.Fatalf("step %d: the changes come to %v, want %v; then there are %v", step, seen, want, again)
		}
		for port := range ports {
			if a := fmt.Sprint("127.0.0.1:", port); !r.closed && r.isPresent(netip.MustParseAddrPort(a)) != live[a] {
				t.Fatalf("step %d: somebody is present at %s: want %t of %v", step, a, live[a], want)
			}
		}
	}
}

// Each tracker has its own changes. One that nobody reads keeps nothing of members that came and went.
func TestTrackers(t *testing.T) {
	t.Parallel()
	r := newRoster(Config{MaxMembers: 8}, transport.Member{Name: "self", Self: true})
	join := func(name string) { r.join(&memberlist.Node{Name: name, Addr: net.IP{127, 0, 0, 1}, Port: 1}) }
	expect := func(of *tracker, want string) {
		t.Helper()
		c, _ := of.Changes()
		var names []string
		for _, m := range c.Members {
			names = append(names, m.Name)
		}
		slices.Sort(c.Forgotten)
		if got := fmt.Sprint(names, c.Forgotten); got != want {
			t.Fatalf("changed and forgotten: %s, want %s", got, want)
		}
	}
	fast, slow := &tracker{roster: r}, &tracker{roster: r}
	join("0")
	expect(fast, "[self 0] []")
	expect(slow, "[self 0] []")
	for i := range 100 {
		r.set(fmt.Sprint(i), transport.Left)
		r.sweep(time.Now())
		join(fmt.Sprint(i + 1))
		expect(fast, fmt.Sprintf("[%d] [%d]", i+1, i))
	}
	if fast.Stop(); len(slow.changed) != 2 || len(r.trackers) != 1 {
		t.Errorf("%d names and %d trackers are kept, want 2 and 1", len(slow.changed), len(r.trackers))
	}
	expect(slow, "[100] [0]")
	r.close()
	expect(slow, "[] [100 self]")
}

//go:build long

package scenarios

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/memnet"
)

var allBusyEnds = []busyEnds{{}, {server: true}, {device: true}, {server: true, device: true}}

// vary returns a copy of each case for each of the values.
func vary[Case, Value any](cases []Case, field func(*Case) *Value, values ...Value) (all []Case) {
	for _, c := range cases {
		for _, v := range values {
			*field(&c) = v
			all = append(all, c)
		}
	}
	return all
}

// runGrid runs each case as a subtest in virtual time.
func runGrid[Case any](t *testing.T, cases []Case, run func(Case, *testing.T)) {
	for _, c := range cases {
		t.Run(fmt.Sprintf("%+v", c), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { run(c, t) })
		})
	}
}

// deviceReturns returns every combination, with these backlogs in each direction.
func deviceReturns(backlogs ...int) []deviceReturn {
	all := []deviceReturn{{servers: 1}, {servers: 3}}
	all = vary(all, func(r *deviceReturn) *int { return &r.up }, backlogs...)
	all = vary(all, func(r *deviceReturn) *int { return &r.down }, backlogs...)
	all = vary(all, func(r *deviceReturn) *bool { return &r.collected }, false, true)
	all = vary(all, func(r *deviceReturn) *bool { return &r.live }, false, true)
	return vary(all, func(r *deviceReturn) *busyEnds { return &r.busy }, allBusyEnds...)
}

// The small backlog fits in one message, and the large one needs a catch-up.
func TestDeviceReturnGrid(t *testing.T) {
	t.Parallel()
	runGrid(t, deviceReturns(0, 20, 1500), func(r deviceReturn, t *testing.T) { r.run(t, mobileLine) })
}

func TestDeviceReturnsOverSlowLine(t *testing.T) {
	t.Parallel()
	line := deviceLine{rtt: 600 * time.Millisecond, rate: 20_000}
	runGrid(t, deviceReturns(500), func(r deviceReturn, t *testing.T) { r.run(t, line) })
}

func TestFirstVisitGrid(t *testing.T) {
	t.Parallel()
	all := []firstVisit{{servers: 1}, {servers: 3}}
	all = vary(all, func(v *firstVisit) *int { return &v.up }, 5, 500)
	all = vary(all, func(v *firstVisit) *bool { return &v.collected }, false, true)
	all = vary(all, func(v *firstVisit) *time.Duration { return &v.rtt }, mobileLine.rtt, 1200*time.Millisecond)
	all = vary(all, func(v *firstVisit) *busyEnds { return &v.busy }, allBusyEnds...)
	runGrid(t, all, firstVisit.run)
}

func TestLateEditGrid(t *testing.T) {
	t.Parallel()
	all := []lateEdit{{servers: 1}, {servers: 3}}
	all = vary(all, func(e *lateEdit) *bool { return &e.ttl }, false, true)
	all = vary(all, func(e *lateEdit) *bool { return &e.deletes }, false, true)
	all = vary(all, func(e *lateEdit) *busyEnds { return &e.busy }, allBusyEnds...)
	runGrid(t, all, lateEdit.run)
}

// After a break in the middle of a comparison, a device needs a resync but lacks no versions.
func TestDeviceReturnsAfterBrokenResync(t *testing.T) {
	t.Parallel()
	runGrid(t, allBusyEnds, func(busy busyEnds, t *testing.T) {
		server, device, want := missDeletes(t, 2000, 500)
		breaking := mobileLine
		breaking.breakAfter = 10_000
		if breaking.sync(t, server, device, gossip.SyncConfig{}).err == nil {
			t.Fatal("the sync ended before the line broke")
		}

		busy.during(t, server, device, func() {
			took := mobileLine.poll(t, server, device).took
			if limit := maxReturnTrips * mobileLine.rtt; took > limit {
				t.Errorf("Sync took %v, want at most %v", took, limit)
			}
		})
		wantRecords(t, want, server, device)
	})
}

// A crowdedLeave is the departure of a server that has 200 clients.
type crowdedLeave struct {
	endsStreams bool // the server ends its streams just before it leaves
}

func (c crowdedLeave) run(t *testing.T) {
	servers := startForgetful(t, 3)
	leaver := servers[2]
	var devices []*node
	var cuts []func()
	for i := range 200 {
		device := startOffline(t, fmt.Sprint("device", i))
		devices = append(devices, device)
		fixture.Must(t, device.data.Set(t.Context(), device.name, i))
		cuts = append(cuts, connect(t.Context(), leaver, device, serving, live))
	}
	cutAll := func() {
		for _, cut := range cuts {
			cut()
		}
	}
	defer cutAll()
	fixture.Eventually(t, time.Minute, "the devices' writes", func() bool { return servers[0].data.Len() == len(devices) })

	if c.endsStreams {
		cutAll()
	}
	began := time.Now()
	fixture.Must(t, leaver.Leave(t.Context()))
	t.Logf("Leave took %v", time.Since(began))
	if time.Since(began) > time.Second {
		t.Error("Leave took more than a second")
	}
	for _, device := range devices {
		fixture.Must(t, device.Close())
	}

	// With one server left, even a single client that still votes would stop collection.
	fixture.Must(t, servers[1].Leave(t.Context()))
	fixture.Must(t, servers[0].data.Delete(t.Context(), "device0"))
	awaitCollection(t, servers[0])
}

func TestServerWithManyClientsLeaves(t *testing.T) {
	t.Parallel()
	runGrid(t, []crowdedLeave{{endsStreams: false}, {endsStreams: true}}, crowdedLeave.run)
}

// A server passes on the exclusions of another server's clients, because it may be the only member
// that has received them.
func TestSecondServerPassesOnExclusions(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		net := memnet.New(memnet.Config{})
		cfg := gossip.Config{RemoveAfter: time.Minute}
		fixture.NoReserve(&cfg)
		servers := startAll(t, net, cfg, "a", "b", "c")
		last, second, first := servers[0], servers[1], servers[2]
		const clients = 150 // the exclusions need several messages
		for i := range clients {
			device := startOffline(t, fmt.Sprint("device", i))
			fixture.Must(t, device.data.Set(t.Context(), device.name, i))
			defer connect(t.Context(), first, device, serving, live)()
		}
		fixture.Eventually(t, time.Minute, "the devices' writes", func() bool { return last.data.Len() == clients })

		net.Partition([]string{last.name})
		fixture.Must(t, first.Leave(t.Context()))
		net.Heal()
		fixture.Must(t, second.Leave(t.Context()))

		fixture.Must(t, last.data.Delete(t.Context(), "device0"))
		awaitCollection(t, last)
	})
}

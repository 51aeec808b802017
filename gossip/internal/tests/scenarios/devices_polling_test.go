//go:build long || race

package scenarios

import (
	"fmt"
	"maps"
	"testing"
	"testing/synctest"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
)

// A lateEdit is an offline edit of a deleted key. It reaches the servers after they have collected
// the tombstone, so they accept it. A phone that still has the tombstone rejects it.
type lateEdit struct {
	servers int
	ttl     bool // the edit has a TTL, so state hashes leave it out
	deletes bool // the devices miss a collected delete before each visit
	busy    busyEnds
}

func (e lateEdit) run(t *testing.T) {
	ctx := t.Context()
	servers := startForgetful(t, e.servers)
	server := servers[0]
	tablet, phone := startOffline(t, "tablet"), startOffline(t, "phone")
	want := writeRecords(t, server, 300)
	fixture.Must(t, server.data.Set(ctx, "order", 1))
	mobileLine.poll(t, server, tablet)

	maps.Copy(want, writeRecords(t, tablet, 300))
	if e.ttl {
		fixture.Must(t, tablet.data.SetTTL(ctx, "order", 2, 24*time.Hour))
	} else {
		fixture.Must(t, tablet.data.Set(ctx, "order", 2))
	}
	time.Sleep(time.Second)
	fixture.Must(t, server.data.Delete(ctx, "order"))
	mobileLine.poll(t, server, phone)
	awaitCollection(t, server)
	mobileLine.poll(t, server, tablet)
	if got, _ := server.data.Get("order"); got != 2 {
		t.Fatalf("the server shows %d, want the late edit", got)
	}

	// The server learns from the phone that the edit is dead, and the tablet learns it from the
	// server.
	for _, device := range []*node{phone, tablet} {
		key := "news for " + device.name
		fixture.Must(t, server.data.Set(ctx, key, 1))
		if e.deletes {
			fixture.Must(t, server.data.Delete(ctx, key))
		} else {
			want[key] = 1
		}
		time.Sleep(longAbsence)
		e.busy.during(t, server, device, func() { mobileLine.poll(t, server, device) })
	}
	mobileLine.poll(t, server, phone)
	wantRecords(t, want, append(servers, phone, tablet)...)
}

func TestPollingDevicesAgree(t *testing.T) {
	t.Parallel()
	synctest.Test(t, lateEdit{servers: 1, deletes: true}.run)
	synctest.Test(t, lateEdit{servers: 1, busy: busyEnds{server: true}}.run)
}

// A polling device keeps the expired values that its server has collected, so their logs differ
// everywhere. That must not make its visits expensive.
func TestPollingStaysCheap(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		server := startForgetful(t, 1)[0]
		device := startOffline(t, "device")
		for i := range 5000 {
			ttl := 24 * time.Hour
			if i%10 == 0 {
				ttl = time.Minute
			}
			fixture.Must(t, server.data.SetTTL(t.Context(), fmt.Sprint(i), i, ttl))
		}
		mobileLine.poll(t, server, device)

		time.Sleep(longAbsence)
		idle := mobileLine.poll(t, server, device)
		if idle.bytes > 3500 || idle.took > 4*mobileLine.rtt {
			t.Errorf("an idle visit took %v and %d bytes, want at most 4 round trips and 3.5 KB", idle.took, idle.bytes)
		}

		time.Sleep(longAbsence)
		fixture.Must(t, device.data.Set(t.Context(), "reading", 1))
		small := mobileLine.poll(t, server, device)
		if small.bytes > 25_000 {
			t.Errorf("a visit with one write took %d bytes, want at most 25 KB", small.bytes)
		}
		t.Logf("idle: %v, %d bytes; one write: %v, %d bytes", idle.took, idle.bytes, small.took, small.bytes)
	})
}

// The check on each stream starts a repair, which must not wait because of the previous one.
func TestFollowerReconnectsAtOnce(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		ctx := t.Context()
		server := startForgetful(t, 1)[0]
		device := startOffline(t, "device")
		fixture.Must(t, server.data.Set(ctx, "gone", 1))
		fixture.Must(t, server.data.Delete(ctx, "gone"))
		awaitCollection(t, server)

		for i := range 4 {
			fixture.Must(t, server.data.SetTTL(ctx, fmt.Sprint(i), i, time.Hour))
			inSync := make(chan struct{})
			following := gossip.SyncConfig{Live: true, ReadOnly: true, InSync: func() { close(inSync) }}
			cut := connect(ctx, server, device, gossip.SyncConfig{Live: true, WriteOnly: true}, following)
			select {
			case <-inSync:
			case <-time.After(time.Second):
				t.Errorf("stream %d is not in sync after a second", i)
			}
			cut()
		}
	})
}

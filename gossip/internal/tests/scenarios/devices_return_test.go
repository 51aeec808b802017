//go:build long || race

package scenarios

import (
	"maps"
	"testing"
	"testing/synctest"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
)

// A deviceReturn describes the first sync of a device after a long absence.
type deviceReturn struct {
	up, down  int  // the records that the device and the servers have written meanwhile
	collected bool // the servers have collected a delete meanwhile
	servers   int
	live      bool
	busy      busyEnds
}

// maxReturnTrips is the number of round trips that a return may take, apart from the time to
// transmit its records.
const maxReturnTrips = 16

func (r deviceReturn) run(t *testing.T, line deviceLine) {
	servers := startForgetful(t, r.servers)
	server, writer := servers[0], servers[r.servers-1]
	device := startOffline(t, "device")
	fixture.Must(t, server.data.Set(t.Context(), "old", 1))
	line.poll(t, server, device)

	want := writeRecords(t, device, r.up)
	maps.Copy(want, writeRecords(t, writer, r.down))
	if r.collected {
		fixture.Must(t, writer.data.Delete(t.Context(), "old"))
	} else {
		want["old"] = 1
	}
	awaitCollection(t, server)

	var result syncResult
	r.busy.during(t, writer, device, func() {
		result = line.sync(t, server, device, gossip.SyncConfig{Live: r.live})
		wantRecords(t, want, server, device)
	})
	fixture.Must(t, result.err)

	// The limit depends on the records, and not on the bytes sent, so that wasted traffic cannot
	// raise it.
	transmission := line.timeFor(int64(r.up+r.down) * recordSize)
	t.Logf("%v, %d bytes, %.1f round trips", result.took, result.bytes, float64(result.took-transmission)/float64(line.rtt))
	if limit := transmission + maxReturnTrips*line.rtt; result.took > limit {
		t.Errorf("Sync took %v, want at most %v", result.took, limit)
	}
}

// The server fetches the device's backlog in an exchange of its own. The device must not go on
// waiting for that request, because it needs another exchange for its resync.
func TestDeviceReturnsWithBacklog(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		deviceReturn{up: 500, down: 1, collected: true, servers: 1}.run(t, mobileLine)
	})
}

// A firstVisit is the first sync of a device that has collected a delete while it was alone. The
// server needs a resync with that device, although its members answer sooner.
type firstVisit struct {
	up        int
	collected bool // the servers have collected a delete too
	servers   int
	busy      busyEnds
	rtt       time.Duration
}

func (v firstVisit) run(t *testing.T) {
	server := startForgetful(t, v.servers)[0]
	device := startOffline(t, "device")
	want := writeRecords(t, device, v.up)
	maps.Copy(want, writeRecords(t, server, 20))
	deleteFirst := func(n *node) {
		fixture.Must(t, n.data.Delete(t.Context(), recordKey(n, 0)))
		delete(want, recordKey(n, 0))
		awaitCollection(t, n)
	}
	deleteFirst(device)
	if v.collected {
		deleteFirst(server)
	}

	line := mobileLine
	line.rtt = v.rtt
	v.busy.during(t, server, device, func() {
		took := line.poll(t, server, device).took
		wantRecords(t, want, server, device)

		// A server starts a resync in its next round, and two resyncs are a second apart.
		if limit := maxReturnTrips*line.rtt + 4*time.Second; took > limit {
			t.Errorf("Sync took %v, want at most %v", took, limit)
		}
	})
}

func TestDistantDeviceHasCollectedAlone(t *testing.T) {
	t.Parallel()
	synctest.Test(t, firstVisit{up: 5, servers: 3, rtt: 1200 * time.Millisecond}.run)
}

// missDeletes returns a server, and a device that has missed the collection of some deletes, which
// are spread evenly over the records. want has the remaining records.
func missDeletes(t *testing.T, records, deletes int) (server, device *node, want map[string]int) {
	t.Helper()
	server = startForgetful(t, 1)[0]
	device = startOffline(t, "device")
	want = writeRecords(t, server, records)
	mobileLine.poll(t, server, device)

	for i := range deletes {
		key := recordKey(server, i*(records/deletes))
		fixture.Must(t, server.data.Delete(t.Context(), key))
		delete(want, key)
	}
	awaitCollection(t, server)
	return server, device, want
}

// pollUntilDone repeats a sync until it succeeds, and stops the test if the attempts run out.
func pollUntilDone(t *testing.T, line deviceLine, server, device *node, attempts int) {
	t.Helper()
	var result syncResult
	for range attempts {
		result = line.sync(t, server, device, gossip.SyncConfig{})
		if result.err == nil {
			return
		}
		time.Sleep(2 * time.Second)
	}
	t.Fatalf("%d attempts failed, the last with: %v", attempts, result.err)
}

func TestBreakingLineDeliversDeletes(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		server, device, want := missDeletes(t, 4000, 20)
		line := mobileLine
		line.breakAfter = 20_000
		pollUntilDone(t, line, server, device, 3)
		wantRecords(t, want, server, device)
	})
}

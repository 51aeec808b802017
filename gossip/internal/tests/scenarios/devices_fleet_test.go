//go:build long || race

package scenarios

import (
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/testutil"
)

var (
	fleetSize = flag.Int("devices", 3, "number of devices in TestDeviceFleet")
	duration  = flag.Duration("for", time.Hour, "virtual duration of TestDeviceFleet")
)

const (
	meanVisit   = 2 * time.Minute
	meanAbsence = time.Hour
	liveKeys    = 40 // a node deletes a key whenever it shows more

	// maxTombstoneAge bounds a server's tombstones outside the reserve by the number of deletes
	// within that time.
	maxTombstoneAge = time.Hour
)

// An oracle makes the changes, and knows their result. It is safe for concurrent use.
type oracle struct {
	mu      sync.Mutex
	want    map[string]int
	writes  int
	deletes []time.Time
}

// change writes a new key on n, and deletes random keys that n shows.
func (o *oracle) change(t *testing.T, n *node) {
	key, value := o.recordWrite()
	fixture.Must(t, n.data.Set(t.Context(), key, value))

	keys := slices.Collect(maps.Keys(maps.Collect(n.data.All())))
	for _, i := range rand.Perm(len(keys))[min(liveKeys, len(keys)):] {
		if o.recordDelete(keys[i]) {
			fixture.Must(t, n.data.Delete(t.Context(), keys[i]))
		}
	}
}

func (o *oracle) recordWrite() (key string, value int) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.writes++
	key = fmt.Sprint("k", o.writes)
	o.want[key] = o.writes
	return key, o.writes
}

// recordDelete reports whether key has yet to be deleted. A second delete would hide the return of
// a key.
func (o *oracle) recordDelete(key string) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	if _, ok := o.want[key]; !ok {
		return false
	}
	delete(o.want, key)
	o.deletes = append(o.deletes, time.Now())
	return true
}

func (o *oracle) recentDeletes() int {
	o.mu.Lock()
	defer o.mu.Unlock()
	old, _ := slices.BinarySearchFunc(o.deletes, time.Now().Add(-maxTombstoneAge), time.Time.Compare)
	return len(o.deletes) - old
}

func (o *oracle) check(t *testing.T, n *node) {
	t.Helper()
	if got := maps.Collect(n.data.All()); !maps.Equal(got, o.want) {
		t.Errorf("%s shows %v, want %v", n.name, got, o.want)
	}
}

// visit boots a device, which makes changes before, during, and at the end of a stream.
func visit(t *testing.T, o *oracle, server *node, cfg gossip.Config) {
	device := start(t, nil, cfg)
	o.change(t, device)

	cut := connect(t.Context(), server, device, serving, live)
	defer cut()
	for range 2 {
		time.Sleep(rand.N(meanVisit))
		o.change(t, device)
	}

	if rand.N(3) == 0 {
		fixture.Must(t, device.Close())
	} else {
		fixture.Must(t, device.Leave(t.Context()))
	}
}

// serve makes changes on the servers until end, and checks that their tombstones level off.
func serve(t *testing.T, o *oracle, servers []*node, end time.Time) {
	const changesPerHour = 180
	for hour := 1; time.Now().Before(end); hour++ {
		peak := 0
		for i := range changesPerHour {
			time.Sleep(time.Hour / changesPerHour)
			server := servers[i%len(servers)]
			o.change(t, server)

			held := server.waitingTombstones()
			peak = max(peak, server.tombstones())
			if limit := o.recentDeletes(); held > limit && !t.Failed() {
				t.Errorf("hour %d: %s holds %d tombstones, want at most %d: %q", hour, server.name, held, limit, server.Status().Waiting)
			}
		}
		t.Logf("hour %d: %d deletes, at most %d tombstones, %d replicas", hour, o.recentDeletes(), peak, servers[0].Status().Vector.Len())
	}
}

// Devices that are mostly offline lose nothing, and the servers' tombstones level off.
func TestDeviceFleet(t *testing.T) {
	testutil.SkipIfShort(t)
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		servers := startServers(t, gossip.Config{})
		anyServer := func() *node { return servers[rand.N(len(servers))] }
		o := &oracle{want: map[string]int{}}
		end := time.Now().Add(*duration)

		var devices []gossip.Config
		var running sync.WaitGroup
		for i := range *fleetSize {
			cfg := gossip.Config{Name: fmt.Sprint("device", i), Dir: t.TempDir()}
			devices = append(devices, cfg)
			running.Go(func() {
				for away := rand.N(meanAbsence); away < time.Until(end); away = rand.N(2 * meanAbsence) {
					time.Sleep(away)
					visit(t, o, anyServer(), cfg)
				}
			})
		}
		serve(t, o, servers, end)
		running.Wait()

		// The first round delivers the devices' last changes, and the second brings them to all.
		for round := range 2 {
			for _, cfg := range devices {
				device := start(t, nil, cfg)
				cut := connect(t.Context(), anyServer(), device, serving, live)
				time.Sleep(30 * time.Second)
				cut()
				if round == 1 {
					o.check(t, device)
				}
				fixture.Must(t, device.Close())
			}
		}

		time.Sleep(15 * time.Minute)
		for _, server := range servers {
			o.check(t, server)
			if held := server.tombstones(); held > 0 {
				t.Errorf("%s ends with %d tombstones, want 0: %q", server.name, held, server.Status().Waiting)
			}

			// An earlier incarnation remains only while it has a live key.
			limit := len(servers) + len(devices) + len(o.want)
			if replicas := server.Status().Vector.Len(); replicas > limit {
				t.Errorf("%s ends with %d replicas, want at most %d", server.name, replicas, limit)
			}
		}
		t.Logf("%d writes, %d deletes", o.writes, len(o.deletes))
	})
}

//go:build soak && long

package scenarios

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
)

// eachFleet runs a subtest for each kind of client, with 10, 100, and so on up to limit clients.
func eachFleet(t *testing.T, limit int, run func(t *testing.T, n int, client gossip.SyncConfig)) {
	t.Helper()
	for _, kind := range []string{"TwoWay", "ReadOnly"} {
		for n := 10; n <= limit; n *= 10 {
			t.Run(fmt.Sprint(kind, "-", n), func(t *testing.T) {
				run(t, n, gossip.SyncConfig{ReadOnly: kind == "ReadOnly"})
			})
		}
	}
}

func TestMeasureTraffic(t *testing.T) {
	eachFleet(t, fixture.Size(100, 1000), func(t *testing.T, n int, client gossip.SyncConfig) {
		synctest.Test(t, func(t *testing.T) {
			f := newFleet(t, n)
			f.connect(gossip.SyncConfig{Client: true}, client)
			idle := f.idleRate()
			t.Logf("idle: %.0f bytes/s", idle)

			const writes = 20
			bytes := f.cost(idle, func() {
				for i := range writes {
					f.servers[0].write(t, fmt.Sprint("key-", i))
					time.Sleep(50 * time.Millisecond)
				}
			})
			t.Logf("write: %.0f bytes", bytes/writes)
			time.Sleep(12 * time.Second)

			for _, key := range []string{"first", "second"} {
				var took time.Duration
				bytes = f.cost(idle, func() { took = f.deleteKey(key) })
				t.Logf("%s delete: %.1f KB, collected everywhere after %v", key, bytes/1000, took)
			}
		})
	})
}

func TestMeasureVisits(t *testing.T) {
	eachFleet(t, 100, func(t *testing.T, n int, client gossip.SyncConfig) {
		synctest.Test(t, func(t *testing.T) {
			f := newFleet(t, n)
			visitAll := func() {
				for i, writer := range f.clients {
					if client.ReadOnly {
						writer = f.servers[0]
					}
					writer.write(t, fmt.Sprint("key-", i))
					f.sync(i, gossip.SyncConfig{Client: true}, client)
					time.Sleep(10 * time.Minute / time.Duration(n))
				}
			}
			visitAll()
			t.Logf("visit: %.1f KB", f.cost(0, visitAll)/1000)
		})
	})
}

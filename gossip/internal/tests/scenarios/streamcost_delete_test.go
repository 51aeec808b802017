//go:build long

package scenarios

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
)

// A collection takes about five reports of 80 bytes from each node. A client needs each of them
// once, also when they are more than one gossip message holds.
func TestDeleteSendsEachReportOnce(t *testing.T) {
	const (
		clients  = 45
		maxBytes = 70_000
		maxTime  = 70 * time.Second
	)
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, clients)
		f.connect(gossip.SyncConfig{}, gossip.SyncConfig{})
		f.deleteKey("first") // the first collection also changes seats

		var took time.Duration
		bytes := f.cost(0, func() { took = f.deleteKey("second") })
		t.Logf("%.0f bytes for each client, collected after %v", bytes, took)
		if bytes > maxBytes || took > maxTime {
			t.Errorf("want at most %d bytes and %v", maxBytes, maxTime)
		}
		if rate := f.idleRate(); rate > 200 {
			t.Errorf("afterward, a client exchanges %.0f bytes a second, want at most 200", rate)
		}
	})
}

package virtual

import (
	"context"
	"flag"
	"net"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/memnet"
)

var writeServers = flag.String("write-servers", "", "record a device that remembers its servers in the new file testdata/NAME.zip")

// The current code reads the servers that a device of an earlier release stored. The device is
// therefore not a majority by itself, and does not collect expired values while it is offline.
func TestServersOfReleases(t *testing.T) {
	if *writeServers != "" {
		bubble.Test(t, recordServers)
	}
	for _, name := range []string{"servers-6efe84a0", "servers-10950892", "servers-0886de07", "servers-728828c9", "servers-3038a91f"} {
		t.Run(name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				time.Sleep(2 * time.Minute) // each bubble starts at the same time
				device := fixture.StartAlone(t, "device", fixture.Dir(fixture.Unpack(t, name)))
				if got, _ := device.Map.Get("k"); got != "v" {
					t.Errorf("before its expiry, k = %q, want v", got)
				}

				time.Sleep(20 * time.Minute)
				if got := device.Status().Stats.Collected; got != 0 {
					t.Errorf("the offline device has collected %d values, want 0", got)
				}
				fixture.CheckInvariants(t, device)
			})
		})
	}
}

// recordServers records a device that has synced a value with a TTL. The servers never write, so
// the device's data does not show that they exist.
func recordServers(t *testing.T) {
	network, dir := memnet.New(memnet.Config{}), t.TempDir()
	server := fixture.Start(t, network, "a")
	fixture.Start(t, network, "b")
	fixture.Start(t, network, "c")
	device := fixture.StartAlone(t, "device", fixture.Dir(dir))
	fixture.Must(t, device.Map.SetTTL(t.Context(), "k", "v", 5*time.Minute))
	time.Sleep(10 * time.Second)

	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	near, far := net.Pipe()
	served := make(chan error, 1)
	go func() { served <- server.Sync(ctx, far, gossip.SyncConfig{Client: true}) }()
	fixture.Must(t, device.Sync(ctx, near, gossip.SyncConfig{}))
	fixture.Must(t, <-served)

	fixture.Must(t, device.Close())
	fixture.Record(t, *writeServers, dir)
}

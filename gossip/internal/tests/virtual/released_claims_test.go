package virtual

import (
	"errors"
	"flag"
	"path/filepath"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/memnet"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

var writeClaims = flag.String("write-claims", "", "record a node that relays a space of a known type in the new file testdata/NAME.zip")

// A node that has only relayed a space still knows its type, from the claim that a release stored.
func TestClaimsOfReleases(t *testing.T) {
	if *writeClaims != "" {
		bubble.Test(t, recordClaims)
	}
	for _, name := range []string{"claims-3038a91f"} {
		t.Run(name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				time.Sleep(time.Hour) // each bubble starts at the same time, so this follows the recording
				checkRecordedClaim(t, fixture.Unpack(t, name))
			})
		})
	}
}

// recordClaims records a node that has relayed the map of a node that has left.
func recordClaims(t *testing.T) {
	net, dir := memnet.New(memnet.Config{}), t.TempDir()
	writer := fixture.Start(t, net, "writer")
	relay := fixture.StartBare(t, net, "relay", fixture.Dir(filepath.Join(dir, "relay")))
	writer.Set(t, "k", "v")
	time.Sleep(time.Minute)

	fixture.Must(t, writer.Leave(t.Context()))
	fixture.Must(t, relay.Close())
	recordTrimmed(t, *writeClaims, dir)
}

func checkRecordedClaim(t *testing.T, dir string) {
	net := memnet.New(memnet.Config{})
	relay := fixture.StartBare(t, net, "relay", fixture.Dir(filepath.Join(dir, "relay")))
	var counter model.Counter
	err := relay.Attach("s", &counter)
	if err == nil {
		err = counter.Add(t.Context(), "k", 1)
	}
	if !errors.Is(err, gossip.ErrModelType) {
		t.Errorf("using the map's space as a counter gives %v, want ErrModelType", err)
	}

	reader := fixture.Start(t, net, "reader")
	fixture.Eventually(t, time.Minute, "a new node has the relayed value", reader.Has("k", "v"))
	fixture.CheckInvariants(t, relay, reader)
}

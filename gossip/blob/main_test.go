package blob_test

import (
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
)

func TestMain(m *testing.M) {
	fixture.SkipSyncs()
	fixture.RelaxGC()
	fixture.SilenceDefaultLog()
	m.Run()
}

package gossip_test

import (
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/testutil"
)

// A node whose seeds do not answer serves, and its status and metrics say that it is alone for
// that; once it is not, they say nothing.
func TestFailedSeeds(t *testing.T) {
	t.Parallel()
	seed := vacantAddr(t)
	registry := prometheus.NewRegistry()
	a, _ := start(t, gossip.Config{Name: "a", Join: []string{seed}, Metrics: registry})
	gauge := func() float64 {
		families, err := registry.Gather()
		if err != nil {
			t.Fatal(err)
		}
		for _, f := range families {
			if f.GetName() == "scuttlebutt_failed_seeds" {
				return f.GetMetric()[0].GetGauge().GetValue()
			}
		}
		return -1
	}
	testutil.Eventually(t, "an attempt has failed", func() bool { return len(a.Status().FailedSeeds) == 1 })
	if f := a.Status().FailedSeeds[0]; f.Seed != seed || !strings.Contains(f.Cause, "refused") {
		t.Errorf("failed seed %+v, want %s, refused", f, seed)
	}
	if n := gauge(); n != 1 {
		t.Errorf("scuttlebutt_failed_seeds is %v, want 1", n)
	}
	start(t, gossip.Config{Name: "b", Join: []string{a.Status().Addr}})
	testutil.Eventually(t, "a is not alone", func() bool { return a.Status().Peers == 1 })
	if n := gauge(); n != 0 || len(a.Status().FailedSeeds) > 0 {
		t.Errorf("with company: scuttlebutt_failed_seeds is %v, and Status says %v", n, a.Status().FailedSeeds)
	}
}

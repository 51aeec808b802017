//go:build long || race

package group_test

import (
	"strconv"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

func TestQuotaErrorNamesForget(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		a, b := c.start("a"), c.start("b")
		r := a.sync("g", inMemory)
		r.await(b.sync("g", inMemory).fill("k", 1))
		var jobs model.Map[string]
		fixture.Must(t, r.AttachWith("jobs", &jobs, gossip.SpaceConfig{MaxBytes: 100}))
		b.crash()
		time.Sleep(time.Minute)

		var err error
		for i := 0; i < 100 && err == nil; i++ {
			key := strconv.Itoa(i)
			if err = jobs.Set(t.Context(), key, "job"); err == nil {
				err = jobs.Delete(t.Context(), key)
			}
		}
		wantText(t, "Set", err, "the majority is lost", "Host.Forget")

		fixture.Must(t, a.Forget(t.Context(), "g", "b"))
		fixture.Eventually(t, 2*time.Minute, "Set succeeds", func() bool { return jobs.Set(t.Context(), "next", "job") == nil })
	})
}

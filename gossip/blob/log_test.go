package blob_test

import (
	"strings"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
)

func TestWarnsThroughNode(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		var log fixture.Log
		c.options = append(c.options, log.Use)
		a, b := c.start("a"), c.start("b")
		time.Sleep(time.Second)
		_, err := a.Put(t.Context(), "file", strings.NewReader("contents"), 2)
		fixture.Must(t, err)

		b.crash()
		fixture.Eventually(t, repairTime, "the node logs the warning", log.Has("blob: too few copies"))
	})
}

//go:build long || race

package scenarios

import (
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/gossiptest"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// The majority frees the tags and metadata of two nodes that are cut off together. One of them needs many times
// RemoveAfter to catch up and restore its own, and the other keeps showing them.
func TestSlowMemberKeepsTagsAndMetadata(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		configure := func(name string) gossip.Config {
			return gossip.Config{Metadata: []byte(name), Tags: map[string]string{"role": "web"}, RemoveAfter: 30 * time.Second}
		}
		c := gossiptest.StartWith(t, configure, "a", "b", "c", "reader", "slow")
		var files model.Map[[]byte]
		must(t, c.Node("a").Attach("files", &files))
		c.Agree()
		c.Partition([]string{"reader", "slow"})
		fill(t, &files, 300)
		time.Sleep(2 * time.Minute)
		c.Network.SetBandwidth("slow", 64_000)
		c.Heal()
		for second := range 600 {
			time.Sleep(time.Second)
			if m := memberOf(c.Node("reader"), "slow"); m.Tags == nil || m.Metadata == nil {
				t.Fatalf("%d s after the partition, the %v member has the tags %v and the metadata %q", second, m.State, m.Tags, m.Metadata)
			}
		}
	})
}

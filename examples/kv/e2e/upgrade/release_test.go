//go:build system

package upgrade

import (
	"fmt"
	"maps"
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/gossiptest"
)

func TestMembersShowTheirReleases(t *testing.T) {
	t.Parallel()
	old := newDaemon(t, "old")
	old.start(earlier, nil)
	node, err := gossip.Start(t.Context(), gossip.Config{
		Name: "now", Cluster: "kv", Bind: "127.0.0.1:0", Key: []byte("0123456789abcdef"), Join: []string{old.gossip},
	})
	if err != nil {
		t.Fatal(err)
	}
	defer node.Close()
	numbers := map[string]string{"a77ffdc": "0.1", "81a32fe": "0.2", "627c2be": "0.3"}
	want := map[string]string{"old": numbers[earlier.name], "now": gossip.Release}
	gossiptest.Eventually(t, "the members have their releases", func() error {
		got := map[string]string{}
		for _, m := range node.Members() {
			got[m.Name] = m.Release
		}
		if !maps.Equal(got, want) {
			return fmt.Errorf("got %v, want %v", got, want)
		}
		return nil
	})
}

//go:build system

package upgrade

import (
	"encoding/json"
	"fmt"
	"maps"
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/gossiptest"
)

func TestMembersShowTheirReleases(t *testing.T) {
	t.Parallel()
	old := newDaemon(t, "old")
	old.start(previous, nil)
	node, err := gossip.Start(t.Context(), gossip.Config{
		Name: "now", Cluster: "kv", Bind: "127.0.0.1:0", Key: []byte("0123456789abcdef"), Join: []string{old.gossip},
	})
	if err != nil {
		t.Fatal(err)
	}
	defer node.Close()
	want := map[string]string{"old": previous.name, "now": gossip.Release}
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

	// A release cannot know the numbers of its successors.
	want["now"] = ">" + previous.name
	gossiptest.Eventually(t, "the previous release lists a later one", func() error {
		var members []struct{ Name, Release string }
		body, err := old.do("GET", "/v1/members", "")
		if err == nil {
			err = json.Unmarshal(body, &members)
		}
		got := map[string]string{}
		for _, m := range members {
			got[m.Name] = m.Release
		}
		if err == nil && !maps.Equal(got, want) {
			err = fmt.Errorf("got %v, want %v", got, want)
		}
		return err
	})
}

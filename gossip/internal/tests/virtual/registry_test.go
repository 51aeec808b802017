//go:build long || race

package virtual

import (
	"errors"
	"fmt"
	"maps"
	"strings"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/gossiptest"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// A registryCluster has three nodes with a PresenceMap, and the entries that they should show.
type registryCluster struct {
	*gossiptest.Cluster
	t        *testing.T
	quota    gossip.SpaceConfig
	services map[string]*model.PresenceMap[string]
	want     map[model.PresenceKey]string
}

func startRegistryCluster(t *testing.T, quota gossip.SpaceConfig) *registryCluster {
	c := &registryCluster{
		Cluster: gossiptest.Start(t), t: t, quota: quota,
		services: map[string]*model.PresenceMap[string]{}, want: map[model.PresenceKey]string{},
	}
	for _, name := range []string{"a", "b", "c"} {
		c.start(name)
	}
	c.Agree()
	return c
}

func (c *registryCluster) start(name string) {
	c.services[name] = new(model.PresenceMap[string])
	node := c.JoinWith(gossip.Config{Name: name, RemoveAfter: time.Minute})
	fixture.Must(c.t, node.AttachWith("services", c.services[name], c.quota))
}

func (c *registryCluster) set(node, key, value string) {
	c.t.Helper()
	fixture.Must(c.t, c.services[node].Set(c.t.Context(), key, value))
	c.want[model.PresenceKey{Key: key, Node: node}] = value
}

func (c *registryCluster) remove(node, key string) {
	c.t.Helper()
	fixture.Must(c.t, c.services[node].Delete(c.t.Context(), key))
	delete(c.want, model.PresenceKey{Key: key, Node: node})
}

// isolate cuts a node off until the others have freed its entries.
func (c *registryCluster) isolate(node string) {
	c.Agree()
	c.Partition([]string{node})
	time.Sleep(5 * time.Minute)
}

func (c *registryCluster) check(after string) {
	c.t.Helper()
	c.Agree()
	for name, m := range c.services {
		if got := maps.Collect(m.All()); !maps.Equal(got, c.want) {
			c.t.Fatalf("after %s, %s shows %.20v, want %.20v", after, name, got, c.want)
		}
	}
}

// The engine applies a write to find out whether it fits. A rejected one must not be restored later.
func TestRegistryForgetsRejectedWrites(t *testing.T) {
	t.Parallel()
	bubble.Test(t, func(t *testing.T) {
		c := startRegistryCluster(t, gossip.SpaceConfig{MaxKeys: 2, MaxBytes: 1000})
		c.set("c", "web", "1")
		c.set("c", "db", "1")
		c.set("c", "db", "2") // an overwrite fits
		for key, value := range map[string]string{"third": "1", "web": strings.Repeat("x", 1000)} {
			if err := c.services["c"].Set(t.Context(), key, value); !errors.Is(err, gossip.ErrQuota) {
				t.Fatalf("Set(%q) = %v, want ErrQuota", key, err)
			}
		}
		c.check("the rejections")
		c.remove("c", "db")
		c.isolate("c")
		c.Heal()
		c.check("a partition")
	})
}

func TestRegistryRestartFreesQuota(t *testing.T) {
	t.Parallel()
	bubble.Test(t, func(t *testing.T) {
		c := startRegistryCluster(t, gossip.SpaceConfig{MaxKeys: 1})
		c.set("c", "web", "1")
		c.check("Set")
		fixture.Must(t, c.Node("c").Close())
		clear(c.want)
		c.start("c")
		c.check("a restart")
		c.set("c", "db", "2")
		c.check("another Set")
	})
}

// If others have used up the quota during a partition, entries return as soon as there is room for them.
func TestRegistryRestoresWithinQuota(t *testing.T) {
	t.Parallel()
	bubble.Test(t, func(t *testing.T) {
		const entries = 3
		c := startRegistryCluster(t, gossip.SpaceConfig{MaxKeys: entries})
		for i := range entries {
			c.set("c", fmt.Sprint(i), "1")
		}
		c.isolate("c")
		c.set("a", "web", "1")
		c.Heal()
		time.Sleep(2 * time.Minute)
		if got := c.services["b"].Len(); got < entries {
			t.Errorf("b shows %d entries, although %d fit", got, entries)
		}
		c.remove("a", "web")
		time.Sleep(2 * time.Minute)
		c.check("a delete has made room")
	})
}

// Writes during a partition meet the tombstones with which the majority has freed the same entries.
func TestRegistryKeepsWritesOfIsolatedNode(t *testing.T) {
	t.Parallel()
	bubble.Test(t, func(t *testing.T) {
		c := startRegistryCluster(t, gossip.SpaceConfig{})
		for _, key := range []string{"kept", "set early", "set late", "deleted early", "deleted late"} {
			c.set("a", key, "old")
			c.set("c", key, "old")
		}
		c.Agree()
		c.Partition([]string{"c"})
		c.set("c", "set early", "new")
		c.remove("c", "deleted early")
		c.isolate("c")
		c.set("c", "set late", "new")
		c.remove("c", "deleted late")
		c.Heal()
		c.check("the partition")
	})
}

// shoutingCodec changes values in both directions, so that a test can tell that it ran.
type shoutingCodec struct{}

func (shoutingCodec) Append(b []byte, v string) ([]byte, error) {
	return append(b, strings.ToUpper(v)...), nil
}

func (shoutingCodec) Decode(b []byte) (string, error) { return string(b) + "!", nil }

// A restored entry keeps the encoding of its codec.
func TestRegistryWithCodec(t *testing.T) {
	t.Parallel()
	bubble.Test(t, func(t *testing.T) {
		c := startRegistryCluster(t, gossip.SpaceConfig{})
		for name := range c.services {
			c.services[name] = &model.PresenceMap[string]{Codec: shoutingCodec{}}
			fixture.Must(t, c.Node(name).Attach("encoded", c.services[name]))
		}
		fixture.Must(t, c.services["c"].Set(t.Context(), "web", "up"))
		c.want[model.PresenceKey{Key: "web", Node: "c"}] = "UP!"
		c.check("Set")
		c.isolate("c")
		c.Heal()
		c.check("a partition")
	})
}

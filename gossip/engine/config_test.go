package engine_test

import (
	"math/rand"
	"strings"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/message"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/wire"
)

func TestConfigValidate(t *testing.T) {
	t.Parallel()
	good := engine.Config{Self: writer, Codec: wire.New(""), Rand: rand.New(rand.NewSource(1))}
	if err := good.Validate(); err != nil {
		t.Fatal(err)
	}
	long := strings.Repeat("x", message.MaxName+1)
	for _, tt := range []struct {
		field  string
		mutate func(*engine.Config)
	}{
		{"Self", func(c *engine.Config) { c.Self.Node = "" }},
		{"Self", func(c *engine.Config) { c.Self.Node = long }},
		{"Cluster", func(c *engine.Config) { c.Cluster = long }},
		{"Codec", func(c *engine.Config) { c.Codec = nil }},
		{"Rand", func(c *engine.Config) { c.Rand = nil }},
		{"Interval", func(c *engine.Config) { c.Interval = -1 }},
		{"MinInterval", func(c *engine.Config) { c.MinInterval = -1 }},
		{"MaxInterval", func(c *engine.Config) { c.MaxInterval = time.Millisecond }},
		{"Timeout", func(c *engine.Config) { c.Timeout = -1 }},
		{"MaxDrift", func(c *engine.Config) { c.MaxDrift = -1 }},
		{"Order", func(c *engine.Config) { c.Order = engine.Breadth + 1 }},
		{"Budget", func(c *engine.Config) { c.Budget = -1 }},
		{"MaxDatagram", func(c *engine.Config) { c.MaxDatagram = 10 }},
		{"MaxUpdate", func(c *engine.Config) { c.MaxUpdate = -5 }},
		{"MaxStream", func(c *engine.Config) { c.MaxStream = 1000 }},
		{"MaxPeers", func(c *engine.Config) { c.MaxPeers = -1 }},
		{"MaxReplicas", func(c *engine.Config) { c.MaxReplicas = -1 }},
		{"MaxSpaces", func(c *engine.Config) { c.MaxSpaces = -1 }},
	} {
		c := good
		tt.mutate(&c)
		if err := c.Validate(); err == nil || !strings.Contains(err.Error(), "Config."+tt.field) {
			t.Errorf("invalid %s: Validate = %v, want an error that names the field", tt.field, err)
		}
		if _, err := engine.New(time.Now(), c); err == nil {
			t.Errorf("invalid %s: New succeeded, want an error", tt.field)
		}
	}
}

//go:build long || race

package virtual

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/memnet"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/swim"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

func TestConfigValidate(t *testing.T) {
	endpoint, err := memnet.New(memnet.Config{}).Join("a")
	fixture.Must(t, err)
	defer endpoint.Close(t.Context())
	tests := []struct {
		field  string // the field that the error names, or empty for no error
		change fixture.Option
	}{
		{"", func(*gossip.Config) {}},
		{"", func(c *gossip.Config) { c.Transport = endpoint }},
		{"", func(c *gossip.Config) { c.Interval = 5 * time.Millisecond }},
		{"", func(c *gossip.Config) { c.Name = strings.Repeat("n", 128) }},
		{"", func(c *gossip.Config) { c.Key = make([]byte, 24) }},
		{"", func(c *gossip.Config) { c.Join = []string{"seed:7946", "seed"} }},
		{"Name", func(c *gossip.Config) { c.Name = "" }},
		{"Name", func(c *gossip.Config) { c.Name = strings.Repeat("n", 129) }},
		{"Name", func(c *gossip.Config) { c.Name = "\xff" }},
		{"Cluster", func(c *gossip.Config) { c.Cluster = strings.Repeat("c", 129) }},
		{"Key", func(c *gossip.Config) { c.Key = make([]byte, 17) }},
		{"CompressAbove", func(c *gossip.Config) { c.CompressAbove = -1 }},
		{"Interval", func(c *gossip.Config) { c.Interval = -1 }},
		{"MinInterval", func(c *gossip.Config) { c.MinInterval = -1 }},
		{"MinInterval", func(c *gossip.Config) { c.MinInterval = 2 * time.Second }},
		{"MaxInterval", func(c *gossip.Config) { c.MaxInterval = time.Millisecond }},
		{"Budget", func(c *gossip.Config) { c.Budget = -1 }},
		{"MaxUpdate", func(c *gossip.Config) { c.MaxUpdate = -1 }},
		{"MaxUpdate", func(c *gossip.Config) { c.MaxUpdate = 16 << 20 }},
		{"MaxDatagram", func(c *gossip.Config) { c.MaxDatagram = 100 }},
		{"MaxDatagram", func(c *gossip.Config) { c.MaxDatagram = 65_000 }},
		{"Flow", func(c *gossip.Config) { c.Flow = 3 }},
		{"MaxLag", func(c *gossip.Config) { c.MaxLag = -time.Second }},
		{"MaxLag", func(c *gossip.Config) { c.MaxLag = 5 }},
		{"MaxLag", func(c *gossip.Config) { c.MaxLag, c.Flow = time.Second, gossip.FlowOff }},
		{"", func(c *gossip.Config) { c.Dir, c.Sync = "dir", gossip.SyncNever }},
		{"Sync", func(c *gossip.Config) { c.Dir, c.Sync = "dir", 3 }},
		{"Sync", func(c *gossip.Config) { c.Sync = gossip.SyncInterval }},
		{"DeadMargin", func(c *gossip.Config) { c.DeadMargin = -1 }},
		{"RemoveAfter", func(c *gossip.Config) { c.RemoveAfter = -1 }},
		{"ExcludeAfter", func(c *gossip.Config) { c.ExcludeAfter = -1 }},
		{"ExcludeAfter", func(c *gossip.Config) { c.ExcludeAfter = defaultRemoveAfter - 1 }},
		{"", func(c *gossip.Config) { c.ExcludeAfter = defaultRemoveAfter }},
		{"ExcludeAfter", func(c *gossip.Config) { c.RemoveAfter, c.ExcludeAfter = time.Second, 30*time.Second-1 }},
		{"", func(c *gossip.Config) { c.RemoveAfter, c.ExcludeAfter = time.Second, 30*time.Second }},
		{"ExcludeAfter", func(c *gossip.Config) { c.ReportInterval, c.ExcludeAfter = 1<<62, time.Hour }},
		{"Bind", func(c *gossip.Config) { c.Bind = "localhost" }},
		{"Advertise", func(c *gossip.Config) { c.Advertise = "localhost" }},
		{"Join", func(c *gossip.Config) { c.Join = []string{"127.0.0.1:1", ""} }},
		{"Bind", func(c *gossip.Config) { c.Transport, c.Bind = endpoint, "127.0.0.1:0" }},
		{"Advertise", func(c *gossip.Config) { c.Transport, c.Advertise = endpoint, "127.0.0.1:1" }},
		{"Join", func(c *gossip.Config) { c.Transport, c.Join = endpoint, []string{"seed"} }},
		{"", func(c *gossip.Config) { c.Join = []string{"srv://_gossip._tcp.example", " srv://seeds.example. "} }},
		{"Join", func(c *gossip.Config) { c.Join = []string{"srv://"} }},
		{"Join", func(c *gossip.Config) { c.Join = []string{"srv://seeds.example:7946"} }},
		{"Join", func(c *gossip.Config) { c.Join = []string{"srv://seeds.example/"} }},
		{"Join", func(c *gossip.Config) { c.Join = []string{"srv://127.0.0.1"} }},
		{"Join", func(c *gossip.Config) { c.Join = []string{"dns://seeds.example"} }},
		{"Discover", func(c *gossip.Config) {
			c.Transport, c.Discover = endpoint, func(context.Context) ([]string, error) { return nil, nil }
		}},
		{"", func(c *gossip.Config) { c.Detector = gossip.DetectorLAN() }},
		{"", func(c *gossip.Config) { c.Detector = gossip.DetectorWAN() }},
		{"", func(c *gossip.Config) { c.Detector = gossip.DetectorFast() }},
		{"", func(c *gossip.Config) { c.Detector.ProbeInterval = 15 * time.Millisecond }},
		{"Detector", func(c *gossip.Config) { c.Transport, c.Detector = endpoint, gossip.DetectorFast() }},
		{"Detector.ProbeInterval", func(c *gossip.Config) { c.Detector.ProbeInterval = 500 }},
		{"Detector.ProbeInterval", func(c *gossip.Config) { c.Detector.ProbeInterval = 2 * time.Hour }},
		{"Detector.ProbeTimeout", func(c *gossip.Config) { c.Detector.ProbeTimeout = time.Second }},
		{"Detector.SuspicionMult", func(c *gossip.Config) { c.Detector.SuspicionMult = -1 }},
		{"Detector.SuspicionMult", func(c *gossip.Config) { c.Detector.SuspicionMult = 101 }},
		{"Detector.GossipInterval", func(c *gossip.Config) { c.Detector.GossipInterval = -1 }},
		{"Detector.PushPullInterval", func(c *gossip.Config) { c.Detector.PushPullInterval = -1 }},
		{"Key", func(c *gossip.Config) { c.Transport, c.Key = endpoint, make([]byte, 16) }},
		{"CompressAbove", func(c *gossip.Config) { c.Transport, c.CompressAbove = endpoint, 1000 }},
	}
	for i, tt := range tests {
		c := gossip.Config{Name: "a"}
		tt.change(&c)
		err := c.Validate()
		if tt.field == "" {
			if err != nil {
				t.Errorf("case %d: Validate = %v, want nil", i, err)
			}
			continue
		}
		if want := "gossip: Config." + tt.field + ": "; err == nil || !strings.HasPrefix(err.Error(), want) {
			t.Errorf("case %d: Validate = %v, want the prefix %q", i, err, want)
		}
		if n, err := gossip.Start(t.Context(), c); err == nil || n != nil {
			t.Errorf("case %d: Start succeeded with an invalid %s", i, tt.field)
		}
	}
}

// Package gossip and its transport both reject addresses that can never work, name the cause, and
// accept all others. No node is started.
func TestAddresses(t *testing.T) {
	const (
		good      = ""
		port      = "the port must be a number from 0 to 65535"
		neither   = "is neither an IP address nor a host name"
		empty     = "is an empty address"
		noPort    = "missing port in address"
		linkLocal = "link-local IPv6 addresses cannot be used"
		noHost    = "cannot connect to a wildcard or multicast address"
	)
	type fields struct {
		bind, advertise string
		join            []string
	}
	join := func(seeds ...string) fields { return fields{join: seeds} }
	for _, tt := range []struct {
		fields
		field, cause string
	}{
		{join("10.0.0.1", "10.0.0.1:7946", "10.0.0.1:0", "[::1]", "::1", "[::1]:7946", "[::1%lo]:7946"), "", good},
		{join("seed", "seed:7946", "seed:", "my_service:7946", "tasks.seeds.example.:7946", ":7946", "0.0.0.0:7946"), "", good},
		{join("169.254.0.7:7946", "fd00::1"), "", good},
		{join("10.0.0.1:7946", " seed:7946"), "", good},
		{join("10.0.0.1:7946", ""), "Join", empty},
		{join(":0"), "Join", empty},
		{join("10.0.0.1:99999"), "Join", port},
		{join("[::1]:65536"), "Join", port},
		{join("seed:http"), "Join", port},
		{join("seed:-1"), "Join", port},
		{join("fe80::1%eth0"), "Join", linkLocal},
		{join("[fe80::1%eth0]:7946"), "Join", linkLocal},
		{join("[fe80::1]:7946"), "Join", linkLocal},
		{join("10.0.0.300:7946"), "Join", neither},
		{join("2001:db8:1:2:3:4:5:6:7946"), "Join", neither},
		{join("http://seed:7946"), "Join", neither},
		{join("a b:7946"), "Join", neither},
		{join("a:7946,b:7946"), "Join", neither},

		{fields{bind: ":7946"}, "", good},
		{fields{bind: "[::]:0"}, "", good},
		{fields{bind: "[::1%lo]:7946"}, "", good},
		{fields{bind: "localhost:0"}, "", good},
		{fields{bind: "Ethernet 2:7946"}, "", good},
		{fields{bind: "vEthernet (Default Switch):7946"}, "", good},
		{fields{bind: "eth0 :7946"}, "Bind", neither},
		{fields{bind: "eth\t0:7946"}, "Bind", neither},
		{fields{bind: "10.0.0.1 10.0.0.2:7946"}, "Bind", neither},
		{fields{bind: "localhost"}, "Bind", noPort},
		{fields{bind: "[::1]"}, "Bind", noPort},
		{fields{bind: ":99999"}, "Bind", port},
		{fields{bind: "localhost:http"}, "Bind", port},
		{fields{bind: "[fe80::1%eth0]:7946"}, "Bind", linkLocal},
		{fields{bind: "[fe80::1]:7946"}, "Bind", linkLocal},

		{fields{advertise: ":7999"}, "", good},
		{fields{advertise: ":0"}, "", good},
		{fields{advertise: "node.example:7946"}, "", good},
		{fields{advertise: "Ethernet 2:7946"}, "", good},
		{fields{advertise: "node.example"}, "Advertise", noPort},
		{fields{advertise: ":99999"}, "Advertise", port},
		{fields{advertise: ":http"}, "Advertise", port},
		{fields{advertise: "[fe80::1%eth0]:7946"}, "Advertise", linkLocal},
		{fields{advertise: "0.0.0.0:7946"}, "Advertise", noHost},
		{fields{advertise: "[::]:7946"}, "Advertise", noHost},
		{fields{advertise: "224.0.0.1:7946"}, "Advertise", noHost},
	} {
		node := gossip.Config{Name: "a", Bind: tt.bind, Advertise: tt.advertise, Join: tt.join, Keys: [][]byte{nil}}
		transport := swim.Config{Name: "a", Bind: tt.bind, Advertise: tt.advertise, Join: tt.join, Keys: [][]byte{nil}}
		for prefix, err := range map[string]error{"gossip: Config.": node.Validate(), "swim: ": transport.Validate()} {
			switch {
			case tt.cause == good && err != nil:
				t.Errorf("%+v: %v, want no error", tt.fields, err)
			case tt.cause != good && (err == nil || !strings.HasPrefix(err.Error(), prefix+tt.field+": ") || !strings.Contains(err.Error(), tt.cause)):
				t.Errorf("%+v: %v, want %q and %q", tt.fields, err, prefix+tt.field+": ", tt.cause)
			}
		}
	}
}

func TestNamesPastTheirLimits(t *testing.T) {
	a := fixture.StartBare(t, memnet.New(memnet.Config{}), "a")
	long := strings.Repeat("x", 129)
	for what, tt := range map[string]struct {
		err  error
		want string
	}{
		"node":               {gossip.Config{Name: long}.Validate(), "gossip: Config.Name: 129 bytes exceeds the limit of 128"},
		"node, not UTF-8":    {gossip.Config{Name: "\xff"}.Validate(), "gossip: Config.Name: "},
		"cluster":            {gossip.Config{Name: "a", Cluster: long}.Validate(), "gossip: Config.Cluster: 129 bytes exceeds the limit of 128"},
		"space":              {a.Attach(long, new(model.Counter)), "gossip: space name is 129 bytes, must be between 1 and 128"},
		"space, none":        {a.Attach("", new(model.Counter)), "gossip: space name is 0 bytes, must be between 1 and 128"},
		"space, not UTF-8":   {a.Attach("\xff", new(model.Counter)), "gossip: space name "},
		"metadata, at first": {gossip.Config{Name: "a", Metadata: make([]byte, 1<<20)}.Validate(), "gossip: Config.Metadata: 1048576 bytes exceeds the limit of "},
	} {
		if tt.err == nil || !strings.HasPrefix(tt.err.Error(), tt.want) {
			t.Errorf("%s: %v, want %s…", what, tt.err, tt.want)
		}
	}
	if err := a.Attach(long[:128], new(model.Counter)); err != nil {
		t.Errorf("Attach with a name of 128 bytes = %v, want nil", err)
	}
}

// A node rejects a space beyond the limit, and its other spaces keep working.
func TestSpacesPastTheirLimit(t *testing.T) {
	a := fixture.StartAlone(t, "a") // has one space, besides those for metadata and tags
	for i := range 998 {
		fixture.Must(t, a.Attach(fmt.Sprint(i), new(model.Counter)))
	}
	if err := a.Attach("more", new(model.Counter)); err == nil || !strings.Contains(err.Error(), "999 spaces") {
		t.Errorf("Attach of space 1,000 = %v, want an error that names the limit", err)
	}
	a.Set(t, "k", "v")
}

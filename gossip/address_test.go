package gossip_test

import (
	"strings"
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/swim"
)

// TestAddresses: what can never be used is refused with the cause, and the rest is not,
// by this package and by its transport alike. Nothing is started.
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
		{fields{bind: "localhost"}, "Bind", noPort},
		{fields{bind: "[::1]"}, "Bind", noPort},
		{fields{bind: ":99999"}, "Bind", port},
		{fields{bind: "localhost:http"}, "Bind", port},
		{fields{bind: "[fe80::1%eth0]:7946"}, "Bind", linkLocal},
		{fields{bind: "[fe80::1]:7946"}, "Bind", linkLocal},

		{fields{advertise: ":7999"}, "", good},
		{fields{advertise: ":0"}, "", good},
		{fields{advertise: "node.example:7946"}, "", good},
		{fields{advertise: "node.example"}, "Advertise", noPort},
		{fields{advertise: ":99999"}, "Advertise", port},
		{fields{advertise: ":http"}, "Advertise", port},
		{fields{advertise: "[fe80::1%eth0]:7946"}, "Advertise", linkLocal},
		{fields{advertise: "0.0.0.0:7946"}, "Advertise", noHost},
		{fields{advertise: "[::]:7946"}, "Advertise", noHost},
		{fields{advertise: "224.0.0.1:7946"}, "Advertise", noHost},
	} {
		node := gossip.Config{Name: "a", Bind: tt.bind, Advertise: tt.advertise, Join: tt.join}
		transport := swim.Config{Name: "a", Bind: tt.bind, Advertise: tt.advertise, Join: tt.join}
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

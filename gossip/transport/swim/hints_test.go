package swim_test

import (
	"io"
	"maps"
	"net"
	"slices"
	"strings"
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/testutil"
)

// A node starts with seeds in the syntax of other programs, and says why they do not resolve.
func TestSeedsInForeignSyntax(t *testing.T) {
	t.Parallel()
	want := map[string]string{
		"dns+a.invalid:7946":        "remove the prefix dns+",
		"dnssrv+_a._tcp.invalid":    "srv://NAME",
		"dnssrvnoa+_a._tcp.invalid": "srv://NAME",
		"provider=aws":              "auto-join",
		`"a.invalid"`:               "without quotes",
	}
	node := start(t, realConfig("node", slices.Collect(maps.Keys(want))...))
	testutil.Eventually(t, "all seeds have failed", func() bool { return len(node.FailedSeeds()) == len(want) })
	for _, f := range node.FailedSeeds() {
		if !strings.Contains(f.Cause, want[f.Seed]) {
			t.Errorf("%s: the cause is %q, want %q in it", f.Seed, f.Cause, want[f.Seed])
		}
	}
}

// Only a message with another cluster's name is logged as one.
func TestOtherProtocolsAreNamed(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct{ network, sent, cause, counter string }{
		{"tcp", "GET /metrics HTTP/1.1\r\n\r\n", "HTTP request", "reject_malformed"},
		{"tcp", "HEAD / HTTP/1.1\r\n\r\n", "HTTP request", "reject_malformed"},
		{"tcp", "POST / HTTP/1.1\r\n\r\n", "HTTP request", "reject_malformed"},
		{"tcp", "CONNECT a:1 HTTP/1.1\r\n\r\n", "HTTP request", "reject_malformed"},
		{"tcp", "\x16\x03\x01", "uses TLS", "reject_label"},
		{"tcp", "\x00\x01", "another program", "reject_label"},
		{"udp", "hello", "another program", "reject_label"},
		{"tcp", "\xf4\x01x", "cluster name does not match", "reject_label"},
		{"udp", "\xf4\x01x", "cluster name does not match", "reject_label"},
	} {
		var logs syncBuffer
		cfg := realConfig("node")
		cfg.Logger = logs.logger()
		node := start(t, cfg)
		c, err := net.Dial(tt.network, node.Addr())
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { c.Close() })
		if _, err := io.WriteString(c, tt.sent); err != nil {
			t.Fatal(err)
		}
		testutil.Eventually(t, "the traffic is refused", func() bool { return len(logs.lines("refused")) > 0 })
		if line := logs.lines("refused")[0]; !strings.Contains(line, tt.cause) || node.Counters()[tt.counter] != 1 {
			t.Errorf("%q over %s: logged %s, want %q and the counter %s", tt.sent, tt.network, line, tt.cause, tt.counter)
		}
	}
}

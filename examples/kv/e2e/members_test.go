//go:build long || race

// CI runs these tests only with the race detector.

package e2e

import (
	"fmt"
	"strings"
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/gossiptest"
)

func TestJoinAndRetireCommands(t *testing.T) {
	t.Parallel()
	a, b := startDaemon(t, "a"), startDaemon(t, "b/1")
	stranger := startDaemon(t, "c", "-cluster", "other")
	a.put("a", "1")
	b.put("b", "2")
	// A daemon gives up on a join after a fixed time, which a loaded machine may exceed.
	gossiptest.Eventually(t, "join", func() error {
		if out, errs, _ := a.run("", "join", stranger.gossip, b.gossip); out != "joined nodes=1\n" {
			return fmt.Errorf("kv join printed %q, %q", out, errs)
		}
		return nil
	})
	eventuallyAll(t, "the keys merge", []*process{a, b}, func(p *process) error { return p.checkKeys("", map[string]string{"a": "1", "b": "2"}) })
	for _, tt := range []struct {
		args []string
		code int
		want string
	}{
		{[]string{"join"}, 2, "want ADDRESS..."},
		{[]string{"join", "7946"}, 2, "is not host:port"},
		{[]string{"join", "http://" + b.http}, 2, "gossip does not use HTTP"},
		{[]string{"join", stranger.gossip}, 1, "returned an error"},
		{[]string{"retire"}, 2, "want NODE or -unreachable"},
		{[]string{"retire", "-unreachable", "a"}, 2, "got both"},
		{[]string{"retire", "a", "absent"}, 1, `stopped at "a", after 0 of 2`},
		{[]string{"retire", ""}, 2, "must not be empty"},
		{[]string{"retire", "absent"}, 1, "no such node"},
		{[]string{"retire", "a"}, 1, "is alive"},
	} {
		if _, errs, code := a.run("", tt.args...); code != tt.code || !strings.Contains(errs, tt.want) {
			t.Errorf("kv %q = %d, %q; want %d and %q", tt.args, code, errs, tt.code, tt.want)
		}
	}
	b.kill()
	gossiptest.Eventually(t, "retire", func() error {
		if out, errs, _ := a.run("", "retire", "-json", b.name); out != `{"name":"b/1"}`+"\n" {
			return fmt.Errorf("kv retire printed %q, %q", out, errs)
		}
		return nil
	})
}

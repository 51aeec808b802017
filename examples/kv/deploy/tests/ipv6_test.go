package tests

import (
	"fmt"
	"strings"
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/examples/internal/proctest"
)

func TestIPv6OnlyHosts(t *testing.T) {
	t.Parallel()
	const warning = "does not listen on the address that it advertises"
	hosts := newHosts(t, "a", "b", "c")
	for i, h := range hosts {
		h.ip = fmt.Sprint("fd00::", i+1)
		must(t, proctest.Run(h.Enter("ip", "-4", "address", "flush", "dev", "eth0")))
		must(t, proctest.Run(h.Enter("ip", "address", "add", h.ip+"/64", "dev", "eth0", "nodad")))
	}
	start := func(h *host, flags ...string) *proctest.Process {
		p := proctest.Start(t, h.name, h.Enter(append([]string{program(), "-http", "127.0.0.1:8080", "-key", gossipKey}, flags...)...))
		p.AwaitLine("serving name=")
		return p
	}

	a := start(hosts[0], "-bind", "[::]:7946")
	b := start(hosts[1], "-bind", "[::]:7946", "-join", hosts[0].ip)
	b.Await("a write that two daemons have", func() bool {
		return hosts[1].Enter(program(), "put", "-confirm", "2", "greeting", "hello").Run() == nil
	})
	if got, err := hosts[0].Enter(program(), "get", "greeting").CombinedOutput(); string(got) != "hello" {
		t.Errorf("kv get on the other host: got %q, %v, want hello", got, err)
	}
	for _, p := range []*proctest.Process{a, b} {
		p.Terminate()
		if log := p.Stderr.String(); strings.Contains(log, warning) {
			t.Errorf("a daemon on [::] warns of its address:\n%s", log)
		}
	}

	// A daemon that listens only on IPv4 still starts.
	start(hosts[2], "-bind", "0.0.0.0:7946").AwaitLine(warning)
}

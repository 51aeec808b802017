package tests

import (
	"fmt"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/examples/internal/proctest"
)

// runIP runs ip commands on the host.
func (h *host) runIP(commands ...string) {
	h.t.Helper()
	for _, c := range commands {
		must(h.t, proctest.Run(h.Enter(strings.Fields("ip "+c)...)))
	}
}

// daemonWithoutDNS returns the command for a daemon whose name server refuses all queries.
func (h *host) daemonWithoutDNS(flags ...string) *exec.Cmd {
	h.writeFile("resolv.conf", "nameserver 127.0.0.1\n")
	const script = `mount --bind "$0" /etc/resolv.conf && exec "$@"`
	args := []string{"unshare", "-m", "sh", "-c", script, filepath.Join(h.root, "resolv.conf"), program(), "-key", gossipKey}
	return h.Enter(append(args, flags...)...)
}

func TestInterfaceNames(t *testing.T) {
	t.Parallel()
	h := newHosts(t, "a")[0]
	for i, tt := range []struct{ name, state, addrs, want string }{
		{"eth0.100", "up", "fd01::1/64 192.168.1.9/24 192.168.1.1/24", "192.168.1.9:7946"},
		{"br-1a2b", "up", "fe80::1/64 fd02::1/64", "[fd02::1]:7946"},
		{"usb0", "up", "169.254.3.1/24", "169.254.3.1:7946"},
		{"wg0", "up", "fe80::1/64", "link-local IPv6 addresses cannot be used"},
		{"wg1", "up", "", `"wg1": it has no IP address`},
		{"wg2", "down", "192.168.2.1/24", `"wg2": it is down`},
	} {
		h.runIP(fmt.Sprintf("link add %s type veth peer name peer%d", tt.name, i), "link set "+tt.name+" "+tt.state)
		for a := range strings.FieldsSeq(tt.addrs) {
			h.runIP("address add " + a + " dev " + tt.name + " nodad")
		}

		for _, flags := range []string{"-bind " + tt.name + ":7946", "-bind :7946 -advertise " + tt.name} {
			cmd := h.daemonWithoutDNS(strings.Fields(flags)...)
			if starts := strings.HasSuffix(tt.want, ":7946"); starts {
				p := proctest.Start(t, flags, cmd)
				p.AwaitLine("serving name=")
				p.AwaitLine(tt.want)
				p.Terminate()
			} else if out, err := cmd.CombinedOutput(); err == nil || !strings.Contains(string(out), tt.want) {
				t.Errorf("kv %s: got %v, %q; want an error with %q", flags, err, out, tt.want)
			}
		}
	}
}

func TestSeedsOnSecondNetwork(t *testing.T) {
	t.Parallel()
	const warning = "reaches a seed from an address that it does not advertise"
	hosts := newHosts(t, "a", "b")
	for i, h := range hosts {
		h.runIP(fmt.Sprintf("address add 192.168.9.%d/24 dev eth0", i+1), fmt.Sprintf("address add fd09::%d/64 dev eth0 nodad", i+1))
	}

	for flags, want := range map[string]int{
		"-join 192.168.9.2:1,192.168.9.2:2":       1,
		"-join 192.168.9.2 -advertise eth0":       0,
		"-join 127.0.0.1:1,192.168.9.1:1,fd09::2": 0,
		"-join " + hosts[1].ip:                    0,
	} {
		p := proctest.Start(t, flags, hosts[0].daemonWithoutDNS(strings.Fields("-bind :7946 -join-timeout 100ms "+flags)...))
		p.AwaitLine("serving name=")
		p.Terminate()
		if got := strings.Count(p.Stderr.String(), warning); got != want {
			t.Errorf("kv %s: got %d warnings, want %d:\n%s", flags, got, want, p.Stderr.String())
		}
	}
}

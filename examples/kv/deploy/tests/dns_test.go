package tests

import (
	"strings"

	"github.com/insecure-scuttlebutt/scuttlebutt/examples/internal/proctest"
)

// searchDomain completes the names that have no dot, like the domain of a Kubernetes namespace.
const searchDomain = "svc.cluster.test"

// publish lets the hosts resolve each other, by the names that nameOf returns.
func publish(hosts []*host, nameOf func(*host) string) {
	for _, h := range hosts {
		h.serveNames(records(hosts, nameOf)...)
	}
}

// records returns the flags with which dnsmasq serves the hosts' addresses.
func records(hosts []*host, nameOf func(*host) string) (flags []string) {
	for _, h := range hosts {
		name := nameOf(h)
		if !strings.Contains(name, ".") {
			name += "." + searchDomain
		}
		flags = append(flags, "--host-record="+name+","+h.ip)
	}
	return flags
}

// serveNames starts or replaces the host's name server. Each host has its own, like a local cache,
// so that DNS can fail for only one. The names that the flags don't cover have no record.
func (h *host) serveNames(flags ...string) {
	h.t.Helper()
	h.stopNames()
	h.writeFile("/etc/resolv.conf", "nameserver 127.0.0.1\nsearch "+searchDomain+"\noptions ndots:5 timeout:1 attempts:1\n")

	args := []string{
		"dnsmasq", "--no-daemon", "--conf-file=/dev/null", "--no-resolv", "--no-hosts",
		"--bind-interfaces", "--listen-address=127.0.0.1", "--address=/#/",
	}
	h.dns = proctest.Start(h.t, "the name server of "+h.name, h.Enter(append(args, flags...)...))
	h.dns.AwaitLine("started, version")
}

// stopNames stops the host's name server, if it has one.
func (h *host) stopNames() {
	if h.dns != nil {
		h.dns.Kill()
	}
}

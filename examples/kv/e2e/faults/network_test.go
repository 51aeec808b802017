//go:build system && linux

package faults

import (
	"fmt"
	"os"
	"sync/atomic"
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/examples/internal/proctest"
)

// A network connects hosts, each of which is a network namespace. The test's own namespace is their
// router. It drops the packets that would cross a partition, and can itself always reach every host.
type network struct {
	t       *testing.T
	subnet  int32
	hosts   [hosts]proctest.Host
	dropped [hosts][hosts]bool
}

// subnets counts the networks, so that each has its own addresses.
var subnets atomic.Int32

func newNetwork(t *testing.T) *network {
	n := &network{t: t, subnet: subnets.Add(1)}
	if err := os.WriteFile("/proc/sys/net/ipv4/ip_forward", []byte("1"), 0); err != nil {
		t.Fatal(err)
	}
	for host := range hosts {
		link, router := n.link(host), n.address(host, 1)
		n.hosts[host] = proctest.NewHost(t, link, n.ip(host)+"/30", router)
		proctest.IP(t, fmt.Sprintf("address add %s/30 dev %s", router, link))
	}
	return n
}

// link returns the name of the router's interface to a host.
func (n *network) link(host int) string { return fmt.Sprintf("veth%d-%d", n.subnet, host) }

// address returns one of the two addresses on a host's link.
func (n *network) address(host, end int) string {
	return fmt.Sprintf("10.%d.%d.%d", n.subnet/256, n.subnet%256, 4*host+end)
}

// ip returns the address of a host.
func (n *network) ip(host int) string { return n.address(host, 2) }

// partition lets only hosts on the same side reach each other. It cuts before it connects, so that
// no packet takes a path that is in neither the old nor the new partition.
func (n *network) partition(sides [hosts]int) {
	var cut, connect []string
	for from := range hosts {
		for to := range hosts {
			rule := fmt.Sprintf("from %s to %s blackhole priority 100", n.ip(from), n.ip(to))
			drop := sides[from] != sides[to]
			switch {
			case drop && !n.dropped[from][to]:
				cut = append(cut, "rule add "+rule)
			case !drop && n.dropped[from][to]:
				connect = append(connect, "rule delete "+rule)
			}
			n.dropped[from][to] = drop
		}
	}
	proctest.IP(n.t, append(cut, connect...)...)
}

//go:build system && linux

package faults

import (
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
)

// rerunIsolated runs this program again in a new network namespace, with additional environment variables.
func rerunIsolated(env ...string) error {
	self, err := os.Executable()
	if err != nil {
		return err
	}
	cmd := exec.Command(self, os.Args[1:]...)
	cmd.Env, cmd.Stdout, cmd.Stderr = append(os.Environ(), env...), os.Stdout, os.Stderr
	cmd.Env = append(cmd.Env, "PATH="+os.Getenv("PATH")+":/usr/sbin:/sbin")
	cmd.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNET, Pdeathsig: syscall.SIGKILL}
	if os.Geteuid() != 0 {
		cmd.SysProcAttr.Cloneflags |= syscall.CLONE_NEWUSER
		cmd.SysProcAttr.UidMappings = []syscall.SysProcIDMap{{HostID: os.Geteuid(), Size: 1}}
		cmd.SysProcAttr.GidMappings = []syscall.SysProcIDMap{{HostID: os.Getegid(), Size: 1}}
	}
	runtime.LockOSThread() // Pdeathsig applies when the parent thread ends
	if err := cmd.Start(); err != nil {
		return fmt.Errorf("cannot create a network namespace, which requires root or unprivileged user namespaces: %w", err)
	}
	return cmd.Wait()
}

// A network connects hosts, each of which is a network namespace. The test's own namespace is their
// router. It drops the packets that would cross a partition, and can itself always reach every host.
type network struct {
	t       *testing.T
	subnet  int32
	holders [hosts]int // for each host, the ID of a process that keeps its namespace alive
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
		holder := exec.Command("sleep", "infinity")
		holder.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNET, Pdeathsig: syscall.SIGKILL}
		if err := holder.Start(); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() {
			holder.Process.Kill()
			holder.Wait()
		})
		n.holders[host] = holder.Process.Pid
		link, router := fmt.Sprintf("veth%d-%d", n.subnet, host), n.address(host, 1)
		n.configure(exec.Command("ip", "-batch", "-"),
			fmt.Sprintf("link add %s type veth peer name eth0 netns %d", link, holder.Process.Pid),
			fmt.Sprintf("address add %s/30 dev %s", router, link),
			fmt.Sprintf("link set %s up", link))
		n.configure(n.command(host, "ip", "-batch", "-"),
			fmt.Sprintf("address add %s/30 dev eth0", n.ip(host)),
			"link set lo up",
			"link set eth0 up",
			"route add default via "+router)
	}
	return n
}

// address returns one of the two addresses on a host's link.
func (n *network) address(host, end int) string {
	return fmt.Sprintf("10.%d.%d.%d", n.subnet/256, n.subnet%256, 4*host+end)
}

// ip returns the address of a host.
func (n *network) ip(host int) string { return n.address(host, 2) }

// command returns a command that runs on a host, and does not outlive the test. Its process is the
// program itself, because nsenter does not fork.
func (n *network) command(host int, args ...string) *exec.Cmd {
	cmd := exec.Command("nsenter", append([]string{fmt.Sprintf("--net=/proc/%d/ns/net", n.holders[host])}, args...)...)
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	return cmd
}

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
	n.configure(exec.Command("ip", "-batch", "-"), append(cut, connect...)...)
}

// configure passes lines to ip in batch mode.
func (n *network) configure(ip *exec.Cmd, lines ...string) {
	input := strings.Join(lines, "\n") + "\n"
	ip.Stdin = strings.NewReader(input)
	if err := execute(ip); err != nil {
		n.t.Fatalf("%v\ninput:\n%s", err, input)
	}
}

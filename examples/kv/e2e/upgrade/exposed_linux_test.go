//go:build system

package upgrade

import (
	"fmt"
	"os/exec"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/examples/internal/proctest"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/gossiptest"
)

// newNetwork creates a network namespace with the addresses 10.77.0.0/24, and returns a function
// that makes a command run in it.
func newNetwork(t *testing.T) func(args ...string) *exec.Cmd {
	const script = "ip link set lo up && ip address add 10.77.0.1/24 dev lo && echo ready && exec sleep infinity"
	holder := proctest.Start(t, "the network", exec.Command("unshare", "--map-root-user", "--net", "sh", "-c", script))
	holder.AwaitLine("ready")
	enter := []string{"--target", fmt.Sprint(holder.Cmd.Process.Pid), "--user", "--net", "--preserve-credentials"}
	return func(args ...string) *exec.Cmd { return exec.Command("nsenter", slices.Concat(enter, args)...) }
}

// A cluster that serves a network without a key or tokens is upgraded one daemon at a time, and
// then rolled back. Its flags stay the same.
func TestUpgradeOfUnprotectedCluster(t *testing.T) {
	t.Parallel()
	enter := newNetwork(t)
	ips := []string{"10.77.0.1", "10.77.0.2", "10.77.0.3"}
	dir := t.TempDir()
	daemons := map[string]*proctest.Process{}
	start := func(r release, ip string) {
		cmd := enter(r.kv, "-name", ip, "-bind", ip, "-http", ip, "-data", dir+"/"+ip, "-join", strings.Join(ips, ","),
			"-key", "plain", "-access", "anyone")
		daemons[ip] = proctest.Start(t, ip+" ("+r.name+")", cmd)
		daemons[ip].AwaitServing(ip)
	}

	// Each daemon adds a key, which all must confirm. All must also have every earlier key.
	var want strings.Builder
	count := 0
	checkReplicates := func() {
		t.Helper()
		for _, ip := range ips {
			count++
			key := fmt.Sprintf("%03d", count)
			fmt.Fprintln(&want, key)
			if err := proctest.Run(enter(current.kv, "put", "-http", ip, "-confirm", "3", key, "v")); err != nil {
				t.Fatal(err)
			}
		}
		for _, ip := range ips {
			gossiptest.Eventually(t, ip+" has all keys", func() error {
				got, err := enter(current.kv, "list", "-http", ip).CombinedOutput()
				if err == nil && string(got) != want.String() {
					err = fmt.Errorf("got %q, want %q", got, &want)
				}
				return err
			})
		}
	}

	for _, ip := range ips {
		start(previous, ip)
	}
	checkReplicates()

	for _, r := range []release{current, previous} {
		for _, ip := range ips {
			daemons[ip].Stop(syscall.SIGTERM)
			start(r, ip)
			checkReplicates()
		}
	}
}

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

// A cluster that serves a network without a key or tokens is upgraded with the manual's steps, one
// daemon at a time, and then rolled back.
func TestUpgradeOfUnprotectedCluster(t *testing.T) {
	t.Parallel()
	enter := newNetwork(t)
	ips := []string{"10.77.0.1", "10.77.0.2", "10.77.0.3"}
	dir := t.TempDir()
	command := func(r release, ip string, flags ...string) *exec.Cmd {
		args := []string{r.kv, "-name", ip, "-bind", ip, "-http", ip, "-data", dir + "/" + ip, "-join", strings.Join(ips, ",")}
		return enter(append(args, flags...)...)
	}
	daemons := map[string]*proctest.Process{}
	start := func(r release, ip string, flags ...string) {
		daemons[ip] = proctest.Start(t, ip+" ("+r.name+")", command(r, ip, flags...))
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

	for _, ip := range ips {
		daemons[ip].Stop(syscall.SIGTERM)
		for remedy, flags := range map[string][]string{"-access": {"-key", "plain"}, "-key plain": {"-access", "anyone"}} {
			cmd := command(current, ip, flags...)
			out, _ := cmd.CombinedOutput()
			if code := cmd.ProcessState.ExitCode(); code != 2 || !strings.Contains(string(out), remedy) {
				t.Fatalf("with only %q: got status %d and %q, want 2 and %q", flags, code, out, remedy)
			}
		}
		start(current, ip, "-key", "plain", "-access", "anyone")
		checkReplicates()
	}

	for _, ip := range ips {
		daemons[ip].Stop(syscall.SIGTERM)
		start(previous, ip, "-key", "plain") // it would take "anyone" for a file
		checkReplicates()
	}
}

package tests

import (
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/examples/internal/proctest"
	"github.com/insecure-scuttlebutt/scuttlebutt/examples/kv/internal/kvtest"
)

// gossipKey is the content of a key file.
var gossipKey = strings.Repeat("5a", 32) + "\n"

// localhost is the first line of /etc/hosts.
const localhost = "127.0.0.1 localhost\n"

// A host stands in for a container or a machine. It has its own network namespace, host name, and
// root directory, so a daemon can run on it with the ports and paths in the deployment files.
type host struct {
	proctest.Host
	t    *testing.T
	name string
	ip   string
	root string
	dns  *proctest.Process // its name server, or nil

	args []string          // the daemon's command line
	env  map[string]string // and its whole environment
	port string            // of its API
}

// networks counts the calls of newHosts, so that each has its own addresses.
var networks atomic.Int32

// newHosts returns hosts that can reach each other and the test. Their only file is /etc/hosts.
func newHosts(t *testing.T, names ...string) []*host {
	t.Helper()
	network := networks.Add(1)
	bridge, subnet := fmt.Sprint("br", network), fmt.Sprintf("10.%d.%d.", network/256, network%256)
	proctest.IP(t,
		"link add "+bridge+" type bridge",
		"address add "+subnet+"254/24 dev "+bridge,
		"link set "+bridge+" up")
	var hosts []*host
	for i, name := range names {
		link, ip := fmt.Sprintf("veth%d-%d", network, i), fmt.Sprint(subnet, i+1)
		h := &host{Host: proctest.NewHost(t, link, ip+"/24", subnet+"254"), t: t, name: name, ip: ip, root: t.TempDir(), env: map[string]string{}}
		proctest.IP(t, "link set "+link+" master "+bridge)
		must(t, proctest.Run(h.Enter("hostname", name)))
		h.writeFile("/etc/hosts", localhost)
		hosts = append(hosts, h)
	}
	return hosts
}

// command returns a command that also has the host's root directory, and the daemon's environment.
func (h *host) command(args ...string) *exec.Cmd {
	cmd := h.Enter(append([]string{"--root=" + h.root, "--wd=" + h.root}, args...)...)
	cmd.Env = []string{}
	for name, value := range h.env {
		cmd.Env = append(cmd.Env, name+"="+value)
	}
	return cmd
}

func (h *host) writeFile(name, text string) {
	h.t.Helper()
	name = filepath.Join(h.root, name)
	must(h.t, os.MkdirAll(filepath.Dir(name), 0o755))
	kvtest.WriteFile(h.t, name, text)
}

// filesOutside returns the paths of the host's files that are not in dir.
func (h *host) filesOutside(dir string) (paths []string) {
	h.t.Helper()
	must(h.t, filepath.WalkDir(h.root, func(name string, _ os.DirEntry, err error) error {
		if name = strings.TrimPrefix(name, h.root); name != dir && !strings.HasPrefix(name, dir+"/") {
			paths = append(paths, name)
		}
		return err
	}))
	return paths
}

// startAll starts the hosts' daemons together, and waits until they form a cluster and each probe
// succeeds.
func startAll(hosts []*host, probes ...string) (daemons []*daemon) {
	for _, h := range hosts {
		daemons = append(daemons, launch(h.t, h.command(h.args...), h.ip+":"+h.port))
	}
	for _, d := range daemons {
		for _, path := range probes {
			d.awaitOK(path)
		}
		d.awaitMembers(len(hosts), "alive")
	}
	return daemons
}

// checkCluster checks that the hosts' daemons replicate a write, stop cleanly, and still have it
// after a restart, without writing outside the directory volume. It returns the restarted daemons.
func checkCluster(t *testing.T, hosts []*host, volume string, probes ...string) []*daemon {
	t.Helper()
	before := hosts[0].filesOutside(volume)
	daemons := startAll(hosts, probes...)
	daemons[0].Await("a confirmed write", func() bool {
		status, _ := daemons[0].send("PUT", "/v1/kv/greeting?confirm=all", writeToken, "hello")
		return status == http.StatusNoContent
	})
	for _, d := range daemons {
		d.Terminate()
	}
	daemons = startAll(hosts, probes...)
	for i, d := range daemons {
		if status, body := d.send("GET", "/v1/kv/greeting", writeToken, ""); status != http.StatusOK || body != "hello" {
			t.Errorf("%s after a restart: got %d %q, want the value hello", hosts[i].name, status, body)
		}
		var got struct{ Name string }
		if _, body := d.send("GET", "/v1/status", writeToken, ""); json.Unmarshal([]byte(body), &got) != nil || got.Name != hosts[i].name {
			t.Errorf("status: got %s, want the name %s", body, hosts[i].name)
		}
	}
	if after := hosts[0].filesOutside(volume); !slices.Equal(before, after) {
		t.Errorf("files outside %s: got %q, want only %q", volume, after, before)
	}
	checkVariables(t, hosts[0])
	return daemons
}

// checkVariables checks that each KV_ variable belongs to a flag. The daemon only warns about others.
func checkVariables(t *testing.T, h *host) {
	t.Helper()
	help, err := h.command(h.args[0], "-help").Output()
	must(t, err)
	for _, name := range slices.Sorted(maps.Keys(h.env)) {
		flag, ok := strings.CutPrefix(name, "KV_")
		flag = "-" + strings.ReplaceAll(strings.ToLower(flag), "_", "-")
		if ok && !strings.Contains(string(help), "\n  "+flag+" ") && !strings.Contains(string(help), "\n  "+flag+"\n") {
			t.Errorf("%s is set, but kv has no flag %s", name, flag)
		}
	}
}

// checkProtected checks that a daemon requires a token, and encrypts gossip.
func checkProtected(t *testing.T, d *daemon) {
	t.Helper()
	if status, body := d.send("GET", "/v1/kv/greeting", "", ""); status != http.StatusUnauthorized {
		t.Errorf("GET without a token: got %d %q, want status 401", status, body)
	}
	if log := d.Stderr.String(); strings.Contains(log, "anyone who can reach") {
		t.Errorf("the daemon warns of an unprotected port:\n%s", log)
	}
}

// checkGracePeriod checks that a daemon finishes its shutdown before its supervisor kills it.
func checkGracePeriod(t *testing.T, h *host, grace time.Duration) {
	t.Helper()
	const requests = 2 * time.Second // for those in flight
	leave, err := time.ParseDuration(h.env["KV_LEAVE_TIMEOUT"])
	if err != nil || requests+leave >= grace {
		t.Errorf("KV_LEAVE_TIMEOUT: got %q, want less than %v", h.env["KV_LEAVE_TIMEOUT"], grace-requests)
	}
}

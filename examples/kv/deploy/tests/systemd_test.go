package tests

import (
	"fmt"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/coreos/go-systemd/v22/unit"

	"github.com/insecure-scuttlebutt/scuttlebutt/examples/internal/proctest"
	"github.com/insecure-scuttlebutt/scuttlebutt/examples/kv/internal/kvtest"
)

// readService returns the settings in the Service section of kv.service. It joins repeated ones.
func readService(t *testing.T) map[string]string {
	t.Helper()
	file, err := os.Open("../kv.service")
	must(t, err)
	defer file.Close()
	options, err := unit.DeserializeOptions(file)
	must(t, err)
	service := map[string]string{}
	for _, o := range options {
		if o.Section == "Service" {
			service[o.Name] = strings.TrimSpace(service[o.Name] + " " + o.Value)
		}
	}
	return service
}

// installService follows the manual's instructions on a host, and then does the work of systemd.
func installService(t *testing.T, h *host, service map[string]string) {
	t.Helper()
	must(t, proctest.Run(exec.Command("install", "-D", program(), filepath.Join(h.root, "/usr/local/bin/kv"))))
	must(t, copyPath("../kv.env", filepath.Join(h.root, "/etc/kv/kv.env")))
	h.writeFile("/etc/kv/gossip.key", gossipKey)
	h.writeFile("/etc/kv/access", accessRules)

	must(t, os.MkdirAll(filepath.Join(h.root, "/var/lib", service["StateDirectory"]), 0o700))
	file, err := os.ReadFile(filepath.Join(h.root, service["EnvironmentFile"]))
	must(t, err)
	for _, line := range append(strings.Fields(service["Environment"]), strings.Split(string(file), "\n")...) {
		if name, value, ok := strings.Cut(line, "="); ok && name[0] != '#' {
			h.env[name] = value
		}
	}
	h.args, h.port = strings.Fields(service["ExecStart"]), "8080"
}

func TestSystemd(t *testing.T) {
	t.Parallel()
	service := readService(t)
	hosts := newHosts(t, "kv1", "kv2", "kv3")
	publish(hosts, func(h *host) string { return h.name + ".example.com" })
	for _, h := range hosts {
		installService(t, h, service)
	}
	mebibytes(t, "GOMEMLIMIT", hosts[0].env["GOMEMLIMIT"], "MiB")
	d := checkCluster(t, hosts, path.Join("/var/lib", service["StateDirectory"]), "/readyz")[0]
	checkProtected(t, d)
	grace, err := time.ParseDuration(service["TimeoutStopSec"])
	must(t, err)
	checkGracePeriod(t, hosts[0], grace)

	reload := strings.Fields(strings.ReplaceAll(service["ExecReload"], "$MAINPID", fmt.Sprint(d.Cmd.Process.Pid)))
	must(t, proctest.Run(exec.Command(reload[0], reload[1:]...)))
	d.Await("ExecReload to take effect", func() bool { return strings.Contains(d.Stderr.String(), "reloaded the key file") })
}

func TestSystemdAnalyze(t *testing.T) {
	t.Parallel()
	text, err := os.ReadFile("../kv.service")
	must(t, err)
	name := filepath.Join(t.TempDir(), "kv.service")
	kvtest.WriteFile(t, name, strings.ReplaceAll(string(text), "/usr/local/bin/kv", program())) // it must exist
	// An unknown setting or an invalid value is only a warning, which names the unit.
	out, err := exec.Command("systemd-analyze", "verify", name).CombinedOutput()
	if err != nil || strings.Contains(string(out), "kv.service") {
		t.Errorf("systemd-analyze verify: %v\n%s", err, out)
	}
}

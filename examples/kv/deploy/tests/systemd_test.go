package tests

import (
	"fmt"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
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
	d := checkCluster(t, hosts, path.Join("/var/lib", service["StateDirectory"]), "/readyz")[0]
	checkProtected(t, d)
	grace, err := time.ParseDuration(service["TimeoutStopSec"])
	must(t, err)
	checkGracePeriod(t, hosts[0], grace)

	reload := strings.Fields(strings.ReplaceAll(service["ExecReload"], "$MAINPID", fmt.Sprint(d.Cmd.Process.Pid)))
	must(t, proctest.Run(exec.Command(reload[0], reload[1:]...)))
	d.Await("ExecReload to take effect", func() bool { return strings.Contains(d.Stderr.String(), "reloaded the key file") })
}

// The unit restarts a daemon after a crash, but not after a name conflict.
func TestSystemdRestartsAfterCrash(t *testing.T) {
	t.Parallel()
	service := readService(t)
	if got := service["Restart"]; got != "on-failure" {
		t.Errorf("Restart is %q, want on-failure", got)
	}
	prevented := strings.Fields(service["RestartPreventExitStatus"])
	if !slices.Contains(prevented, "4") {
		t.Errorf("RestartPreventExitStatus is %q, want 4 in it", prevented)
	}

	h := newHosts(t, "kv1")[0]
	installService(t, h, service)
	publish([]*host{h}, func(h *host) string { return h.name + ".example.com" })
	d := launch(t, h.command(h.args...), h.ip+":"+h.port)
	d.awaitOK("/healthz")
	status := d.Stop(syscall.SIGABRT) // the runtime exits as it does after a panic
	if status == 0 || slices.Contains(prevented, fmt.Sprint(status)) {
		t.Errorf("a crash ends with status %d, after which the unit does not restart the daemon", status)
	}
}

// GOMEMLIMIT alone would only slow down a daemon whose data outgrows it.
func TestSystemdMemoryLimit(t *testing.T) {
	t.Parallel()
	text, err := os.ReadFile("../kv.service")
	must(t, err)
	limits := regexp.MustCompile(`(?m)^#MemoryMax=(\S+)\n#Environment=GOMEMLIMIT=(\S+)$`).FindStringSubmatch(string(text))
	if limits == nil || strings.Contains(readService(t)["Environment"], "GOMEMLIMIT") {
		t.Fatal("kv.service must offer MemoryMax and GOMEMLIMIT together, and set neither")
	}
	checkMemoryLimit(t, limits[2], limits[1], "M")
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

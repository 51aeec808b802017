//go:build soak

package tests

import (
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/examples/internal/proctest"
	"github.com/insecure-scuttlebutt/scuttlebutt/examples/kv/internal/kvtest"
)

// bootInTurn starts each daemon once the previous one is ready, and first calls before.
func bootInTurn(t *testing.T, hosts []*host, before func(started []*host)) {
	t.Helper()
	var last *daemon
	for i, h := range hosts {
		before(hosts[:i+1])
		last = launch(t, h.command(h.args...), h.ip+":"+h.port)
		last.awaitOK("/readyz")
	}
	last.awaitMembers(len(hosts), "alive")
}

// Docker has a record only for a container that runs.
func TestBootContainersInTurn(t *testing.T) {
	t.Parallel()
	services := readCompose(t)
	hosts := newHosts(t, "a", "b", "c")
	for _, h := range hosts {
		installCompose(t, h, services[h.name])
	}
	bootInTurn(t, hosts, func(started []*host) {
		publish(started, func(h *host) string { return services[h.name].Container })
	})
}

// newMachines returns hosts with the systemd unit's daemon, which can resolve each other.
func newMachines(t *testing.T) []*host {
	t.Helper()
	hosts := newHosts(t, "kv1", "kv2", "kv3")
	publish(hosts, func(h *host) string { return h.name + ".example.com" })
	for _, h := range hosts {
		installService(t, h, readService(t))
	}
	return hosts
}

func TestBootMachinesInTurn(t *testing.T) {
	t.Parallel()
	bootInTurn(t, newMachines(t), func([]*host) {})
}

func TestBootWithoutFirstMachine(t *testing.T) {
	t.Parallel()
	hosts := newMachines(t)
	hosts[0].runIP("link set eth0 down")
	startAll(hosts[1:], "/readyz")
}

// After a scale to zero, cached answers list pods that are gone. The new pods wait for a fresh one.
func TestBootAfterScaleToZero(t *testing.T) {
	t.Parallel()
	for replicas := 1; replicas <= 3; replicas++ {
		t.Run(fmt.Sprint("replicas=", replicas), func(t *testing.T) {
			t.Parallel()
			hosts := newServiceHosts(t, []string{"gone", "app-0", "app-1", "app-2"}[:1+replicas]...)
			gone, fresh := hosts[:1], hosts[1:]
			gone[0].runIP("link set eth0 down")

			var pods []*daemon
			for _, h := range fresh {
				h.serveNames(records(gone, servicePeers)...)
				pods = append(pods, startService(t, h))
			}
			for _, d := range pods {
				awaitStall(t, d, fault{name: "cached answer", answer: gone[0].ip}, "app-peers")
			}

			publishService(fresh)
			for _, d := range pods {
				d.awaitOK("/readyz")
			}
		})
	}
}

// buildGuide builds the program of Getting started, and returns it with the page's text.
func buildGuide(t *testing.T) (program, page string) {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(repository, "gossip/docs/getting-started.md"))
	must(t, err)
	_, source, _ := strings.Cut(string(text), "```go\n")
	source, _, _ = strings.Cut(source, "```")

	dir := t.TempDir()
	program = filepath.Join(dir, "flagd")
	kvtest.WriteFile(t, program+".go", source)
	cmd := exec.Command("go", "build", "-C", repository, "-trimpath", "-o", program, program+".go")
	cmd.Env = append(os.Environ(), "CGO_ENABLED=0")
	must(t, proctest.Run(cmd))
	return program, string(text)
}

// The commands of Getting started work one at a time, on one machine and on several.
func TestBootGettingStarted(t *testing.T) {
	t.Parallel()
	program, page := buildGuide(t)
	commands := regexp.MustCompile(`(?m)^\./flagd .*`).FindAllString(page, -1)
	if len(commands) != 5 {
		t.Fatalf("the page has the commands %q, want two for one machine, and three for several", commands)
	}

	hosts := newHosts(t, "a", "b", "c", "laptop")
	subnet := strings.TrimSuffix(hosts[0].ip, "1")
	var nodes []*daemon
	for i, h := range slices.Concat(hosts[3:], hosts[3:], hosts[:3]) {
		args := strings.Fields(strings.ReplaceAll(commands[i], "10.0.0.", subnet))
		api := fmt.Sprint(h.ip, ":", 8080+i)
		cmd := h.Enter(slices.Concat([]string{program}, args[1:], []string{"-http", api})...)
		cmd.Dir = h.root
		cmd.Env = []string{"FLAGD_KEY=" + strings.TrimSpace(gossipKey)}
		d := launch(t, cmd, api)
		d.awaitOK("/flags")
		nodes = append(nodes, d)

		if slices.Contains(args, "a") {
			if status, body := d.send("PUT", "/flags/search", "", `{"on":true}`); status != http.StatusOK {
				t.Fatalf("PUT: got %d %q, want status 200", status, body)
			}
		}
		if _, got := d.send("GET", "/flags/search", "", ""); !strings.Contains(got, "true") {
			t.Errorf("%s serves the flag %s, want it on", commands[i], got)
		}
	}
	for _, d := range nodes {
		d.Terminate()
	}
}

package tests

import (
	"maps"
	"os"
	"slices"
	"testing"

	"go.yaml.in/yaml/v4"

	"github.com/insecure-scuttlebutt/scuttlebutt/examples/internal/proctest"
	"github.com/insecure-scuttlebutt/scuttlebutt/examples/kv/internal/kvtest"
)

// A composeService is the part of a service in compose.yaml that the tests use.
type composeService struct {
	Container   string `yaml:"container_name"`
	MemoryLimit string `yaml:"mem_limit"`
	DependsOn   any    `yaml:"depends_on"`
	Environment map[string]string
	Healthcheck struct{ Test []string }
}

func readCompose(t *testing.T) map[string]composeService {
	t.Helper()
	text, err := os.ReadFile("../compose.yaml")
	must(t, err)
	var file struct{ Services map[string]composeService }
	must(t, yaml.Unmarshal(text, &file))
	return file.Services
}

// installCompose gives a host the files and environment of a service's container.
func installCompose(t *testing.T, h *host, service composeService) {
	t.Helper()
	installImage(t, h)
	maps.Copy(h.env, service.Environment)
	h.writeFile("/etc/kv/gossip.key", gossipKey)
	h.writeFile("/etc/kv/access", accessRules)
	h.port = "8080"
}

// The manual's recovery brings back the backup's keys, and the setting can stay.
func TestComposeRestore(t *testing.T) {
	t.Parallel()
	backup, _ := kvtest.NewBackup(t)
	services := readCompose(t)
	hosts := newHosts(t, slices.Sorted(maps.Keys(services))...)
	publish(hosts, func(h *host) string { return services[h.name].Container })
	for _, h := range hosts {
		if _, ok := services[h.name].Environment["KV_RESTORE"]; !ok {
			t.Errorf("%s does not pass on KV_RESTORE", h.name)
		}
		installCompose(t, h, services[h.name])
		h.writeFile("/etc/kv/kv.backup", string(backup))
		h.env["KV_RESTORE"] = "/etc/kv/kv.backup"
	}

	for _, d := range checkCluster(t, hosts, "/data", "/readyz") {
		if status, body := d.send("GET", "/v1/kv/k", readToken, ""); body != "saved" {
			t.Errorf("after a restart: got %d %q, want the restored value", status, body)
		}
	}
}

// The daemons of the Compose file form a protected cluster, and their health check passes only
// while they run. The soak's job "guest" runs the same file under Docker.
func TestCompose(t *testing.T) {
	t.Parallel()
	services := readCompose(t)
	hosts := newHosts(t, slices.Sorted(maps.Keys(services))...)
	publish(hosts, func(h *host) string { return services[h.name].Container })
	for _, h := range hosts {
		service := services[h.name]
		checkMemoryLimit(t, service.Environment["GOMEMLIMIT"], service.MemoryLimit, "m")
		if service.DependsOn != nil {
			t.Errorf("%s depends on %v, which may need it to become healthy", h.name, service.DependsOn)
		}
		installCompose(t, h, service)
	}
	d := checkCluster(t, hosts, "/data", "/readyz")[0]
	checkProtected(t, d)

	h := hosts[0]
	h.env["KV_TOKEN"] = readToken
	check := services[h.name].Healthcheck.Test[1:] // after CMD
	must(t, proctest.Run(h.command(check...)))
	d.Kill()
	if err := proctest.Run(h.command(check...)); err == nil {
		t.Errorf("the health check %q passes without a daemon", check)
	}
}

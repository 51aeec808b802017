package tests

import (
	"maps"
	"os"
	"slices"
	"testing"

	"go.yaml.in/yaml/v4"

	"github.com/insecure-scuttlebutt/scuttlebutt/examples/internal/proctest"
)

// A composeService is the part of a service in compose.yaml that the test applies.
type composeService struct {
	Container   string `yaml:"container_name"`
	MemoryLimit string `yaml:"mem_limit"`
	Environment map[string]string
	Healthcheck struct{ Test []string }
}

// The daemons of the Compose file form a protected cluster, and their health check passes only
// while they run. The soak's job "guest" runs the same file under Docker.
func TestCompose(t *testing.T) {
	t.Parallel()
	text, err := os.ReadFile("../compose.yaml")
	must(t, err)
	var file struct{ Services map[string]composeService }
	must(t, yaml.Unmarshal(text, &file))

	hosts := newHosts(t, slices.Sorted(maps.Keys(file.Services))...)
	publish(hosts, func(h *host) string { return file.Services[h.name].Container })
	for _, h := range hosts {
		service := file.Services[h.name]
		checkMemoryLimit(t, service.Environment["GOMEMLIMIT"], service.MemoryLimit, "m")
		installImage(t, h)
		maps.Copy(h.env, service.Environment)
		h.writeFile("/etc/kv/gossip.key", gossipKey)
		h.writeFile("/etc/kv/access", accessRules)
		h.port = "8080"
	}
	d := checkCluster(t, hosts, "/data", "/readyz")[0]
	checkProtected(t, d)

	h := hosts[0]
	h.env["KV_TOKEN"] = readToken
	check := file.Services[h.name].Healthcheck.Test[1:] // after CMD
	must(t, proctest.Run(h.command(check...)))
	d.Kill()
	if err := proctest.Run(h.command(check...)); err == nil {
		t.Errorf("the health check %q passes without a daemon", check)
	}
}

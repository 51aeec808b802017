package tests

import (
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"
)

// mebibytes parses a size in MiB. Each tool has its own suffix for that unit.
func mebibytes(t *testing.T, what, size, suffix string) int {
	t.Helper()
	digits, ok := strings.CutSuffix(size, suffix)
	n, err := strconv.Atoi(digits)
	if !ok || err != nil {
		t.Fatalf("%s is %q, want a number followed by %s", what, size, suffix)
	}
	return n
}

// checkMemoryLimit checks that GOMEMLIMIT is a little below the limit at which the process is killed.
func checkMemoryLimit(t *testing.T, goLimit, limit, suffix string) {
	t.Helper()
	percent := 100 * mebibytes(t, "GOMEMLIMIT", goLimit, "MiB") / mebibytes(t, "the memory limit", limit, suffix)
	if percent < 80 || percent > 90 {
		t.Errorf("GOMEMLIMIT=%s is %d%% of the limit %s, want 80%% to 90%%", goLimit, percent, limit)
	}
}

// checkContainerMemory checks the memory settings of a container on Kubernetes.
func checkContainerMemory(t *testing.T, c container) {
	t.Helper()
	env := map[string]string{}
	for _, v := range c.Env {
		env[v.Name] = v.Value
	}
	request := c.Resources.Requests.Memory
	checkMemoryLimit(t, env["GOMEMLIMIT"], request, "Mi")
	if limit := c.Resources.Limits.Memory; limit != "" && request != limit {
		t.Errorf("the memory request is %q, want the limit %q, so that a pod is not evicted while it recovers", request, limit)
	}
}

// The image cannot know its container's limit, so each command that runs it sets both values.
func TestDockerRunLimitsMemory(t *testing.T) {
	for _, name := range []string{"gossip/docs/deployment.md", "examples/kv/deploy/Dockerfile"} {
		text, err := os.ReadFile(filepath.Join(repository, name))
		must(t, err)
		commands := regexp.MustCompile(`(?m)^[# ]*docker run .*`).FindAllString(string(text), -1)
		if len(commands) == 0 {
			t.Errorf("%s has no docker run command", name)
		}
		for _, command := range commands {
			limits := regexp.MustCompile(` -m (\S+) -e GOMEMLIMIT=(\S+)`).FindStringSubmatch(command)
			if limits == nil {
				t.Fatalf("%s: %q lacks -m or GOMEMLIMIT", name, command)
			}
			checkMemoryLimit(t, limits[2], limits[1], "m")
		}
	}
}

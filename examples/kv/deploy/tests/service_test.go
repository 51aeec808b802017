package tests

import (
	"fmt"
	"maps"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/examples/internal/proctest"
)

// serviceDir holds the manual's service, which embeds the library.
const serviceDir = "./examples/kubernetes"

func readServiceFile(t *testing.T, name string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(repository, serviceDir, name))
	must(t, err)
	return string(text)
}

// buildService builds the manual's service as dir/app. It uses the Dockerfile's flags, to share its cached packages.
func buildService(dir string) error {
	cmd := exec.Command("go", "build", "-C", repository, "-trimpath", "-buildvcs=false", "-o", filepath.Join(dir, "app"), serviceDir)
	cmd.Env = append(os.Environ(), "CGO_ENABLED=0")
	return proctest.Run(cmd)
}

func serviceManifests(t *testing.T) map[string]object {
	t.Helper()
	text := readServiceFile(t, "app.yaml")
	return parseManifests(t, strings.NewReader(text))
}

// installApp gives a host the files and environment of the service's pods.
func installApp(t *testing.T, h *host) {
	t.Helper()
	p := serviceManifests(t)["Deployment/app"].Spec.Template.Spec
	c := p.Containers[0]
	must(t, os.Link(filepath.Join(imageDir, "app"), filepath.Join(h.root, "app")))
	installPod(t, h, p)
	h.port = c.port(t, c.ReadinessProbe.HTTPGet.Port, "TCP")
}

// newServiceHosts returns hosts for the service's pods.
func newServiceHosts(t *testing.T, names ...string) []*host {
	t.Helper()
	hosts := newHosts(t, names...)
	for _, h := range hosts {
		installApp(t, h)
	}
	return hosts
}

func startService(t *testing.T, h *host) *daemon {
	t.Helper()
	return launch(t, h.command("/app"), h.ip+":"+h.port)
}

// servicePeers returns the name of the headless service, which all pods share.
func servicePeers(*host) string { return "app-peers" }

// publishService lets the hosts find each other through the headless service.
func publishService(hosts []*host) { publish(hosts, servicePeers) }

// A service mesh would otherwise have to guess the protocol of the gossip connections.
func TestManifestsDeclareGossipProtocol(t *testing.T) {
	t.Parallel()
	for _, peers := range []object{readManifests(t)["Service/kv-peers"], serviceManifests(t)["Service/app-peers"]} {
		if p := peers.Spec.Ports[0]; p.Protocol != "TCP" || p.AppProtocol != "tcp" {
			t.Errorf("%s: the first port is %+v, want TCP with appProtocol tcp", peers.Metadata.Name, p)
		}
	}
}

func TestServiceManifest(t *testing.T) {
	t.Parallel()
	code := readServiceFile(t, "main.go")
	objects := serviceManifests(t)
	template := objects["Deployment/app"].Spec.Template
	c := template.Spec.Containers[0]
	checkContainerMemory(t, c)
	checkSelectors(t, objects, template.Metadata.Labels)
	checkSurvivesDrain(t, objects, "Deployment/app")
	peers := objects["Service/app-peers"].Spec
	if peers.ClusterIP != "None" || !peers.PublishNotReadyAddresses {
		t.Error("the service app-peers must be headless, and publish pods that are not ready")
	}
	for _, p := range peers.Ports {
		if seed := "app-peers:" + c.port(t, p.TargetPort, p.Protocol); !strings.Contains(code, strconv.Quote(seed)) {
			t.Errorf("the program does not join %s", seed)
		}
	}

	want := map[string]any{"maxUnavailable": 0.0, "maxSurge": 1.0}
	if got := objects["Deployment/app"].Spec.Strategy.RollingUpdate; !maps.Equal(got, want) {
		t.Errorf("the rolling update has the limits %v, want %v", got, want)
	}

	timeouts := regexp.MustCompile(`WithTimeout\(context.Background\(\), (\d+)\*time.Second\)`).FindAllStringSubmatch(code, -1)
	if len(timeouts) != 2 {
		t.Fatalf("the program has the timeouts %q, want one for Shutdown and one for Leave", timeouts)
	}
	needed := c.Lifecycle.PreStop.Sleep.Seconds
	for _, match := range timeouts {
		seconds, err := strconv.Atoi(match[1])
		must(t, err)
		needed += seconds
	}
	if grace := template.Spec.TerminationGracePeriodSeconds; grace <= needed {
		t.Errorf("the grace period is %d seconds, want more than %d", grace, needed)
	}
}

// One new pod replaces all old ones at once. It has their data when it is ready, and sees each of them leave.
func TestServiceReplacesAllPods(t *testing.T) {
	t.Parallel()
	deployment := serviceManifests(t)["Deployment/app"].Spec
	c := deployment.Template.Spec.Containers[0]
	ready := c.ReadinessProbe.HTTPGet
	names := []string{"app-new"}
	for i := range deployment.Replicas {
		names = append(names, fmt.Sprint("app-old-", i))
	}
	hosts := newServiceHosts(t, names...)

	publishService(hosts[1:])
	var old []*daemon
	for _, h := range hosts[1:] {
		old = append(old, startService(t, h))
	}
	for _, d := range old {
		d.awaitOK(ready.Path)
	}
	put := func(value string) {
		t.Helper()
		if status, body := old[0].send("PUT", "/settings/color?value="+value, "", ""); status != http.StatusOK {
			t.Fatalf("PUT: got %d %q, want status 200", status, body)
		}
	}
	put("blue")

	publishService(hosts)
	replacement := startService(t, hosts[0])
	check := func(want string) {
		t.Helper()
		if _, got := replacement.send("GET", "/settings/color", "", ""); got != strconv.Quote(want) {
			t.Errorf("the new pod has %s, want %q", got, want)
		}
	}
	replacement.awaitOK(ready.Path)
	check("blue")

	put("green")
	for _, d := range old {
		d.Signal(syscall.SIGTERM)
	}
	for _, d := range old {
		d.WaitOK()
	}
	check("green")
	for _, name := range names[1:] {
		replacement.AwaitLine("peer=" + name + " state=left")
	}
	replacement.Terminate()
}

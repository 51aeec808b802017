//go:build system && linux

package faults

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/examples/internal/proctest"
)

// These tests check the guide to service discovery: its program, its commands, and its table of faults.

// fromGuide returns the text of the guide that matches the group in pattern.
func fromGuide(t *testing.T, pattern string) string {
	t.Helper()
	page, err := os.ReadFile(filepath.Join(root, "gossip/docs/discovery.md"))
	if err != nil {
		t.Fatal(err)
	}
	match := regexp.MustCompile("(?s)" + pattern).FindSubmatch(page)
	if match == nil {
		t.Fatalf("nothing in the guide matches %q", pattern)
	}
	return string(match[1])
}

// startShell runs a command line on a host, in the directory of the programs.
func startShell(t *testing.T, host proctest.Host, line string) *proctest.Process {
	t.Helper()
	cmd := host.Enter("sh", "-c", line)
	cmd.Dir = proctest.PreparedDir()
	cmd.Env = []string{"PATH=" + cmd.Dir + ":" + os.Getenv("PATH")}
	return proctest.Start(t, line, cmd)
}

func buildGuideProgram(t *testing.T) {
	t.Helper()
	program := filepath.Join(proctest.PreparedDir(), "web")
	if err := proctest.Build(root, program, "./examples/discovery"); err != nil {
		t.Fatal(err)
	}
}

// awaitEndpoints waits until want is the last line that each registry has printed about its service.
func awaitEndpoints(want string, registries ...*proctest.Process) {
	service, _, _ := strings.Cut(want, " ")
	for _, p := range registries {
		p.Await(want, func() bool {
			last := service + " map[]"
			for line := range strings.Lines(p.Stdout.String()) {
				if strings.HasPrefix(line, service+" ") {
					last = strings.TrimSpace(line)
				}
			}
			return last == want
		})
	}
}

func TestGuideRollingRestart(t *testing.T) {
	t.Parallel()
	buildGuideProgram(t)
	host := newNetwork(t).hosts[0]
	commands := strings.Split(fromGuide(t, "```sh\n(./web.*?)\n```"), "\n")
	start := func(i int) *proctest.Process { return startShell(t, host, "exec "+commands[i]) }
	names := []string{"a", "b"}
	servers := []*proctest.Process{start(0), start(1)}
	client := start(2)

	awaitAnswer := func(path, name string) {
		line := path + ": hello from " + name
		before := strings.Count(client.Stdout.String(), line)
		client.Await(line, func() bool { return strings.Count(client.Stdout.String(), line) > before })
	}
	// Once a server has answered a slow request, it has about ten more in flight.
	for _, name := range names {
		awaitAnswer("/slow", name)
	}
	startup := len(client.Stderr.String()) // the client may have started before any server had registered
	logged := func(message string) int { return strings.Count(client.Stderr.String()[startup:], message) }

	for i, name := range names {
		servers[i].Terminate()
		servers[i] = start(i)
		awaitAnswer("/", name) // a slow answer could still be from the previous process
		awaitAnswer("/slow", name)
	}
	// Count attempts, because the retry would hide a bad shutdown.
	if n := logged("attempt failed"); n > 0 {
		t.Fatalf("%d attempts failed during the rolling restart, want 0", n)
	}

	servers[0].Kill()
	client.Await("failed attempts", func() bool { return logged("attempt failed") > 0 })
	awaitAnswer("/slow", "b")
	client.Terminate() // waits for the retries
	if n := logged("request failed"); n > 0 {
		t.Errorf("%d requests failed, want 0", n)
	}
}

// Nodes a, b, and c stay healthy. Of the two others, only e has a directory.
func TestGuideRegistryFaults(t *testing.T) {
	t.Parallel()
	if err := proctest.Build(root, proctest.PreparedDir(), "./examples/kv/e2e/faults/testdata/registry"); err != nil {
		t.Fatal(err)
	}
	net, dir := newNetwork(t), t.TempDir()
	start := func(name rune, endpoints string) *proctest.Process {
		host := int(name - 'a')
		line := fmt.Sprintf("exec registry -name %c -bind %s:7946", name, net.ip(host))
		if name != 'a' {
			line += " -join " + net.ip(0) + ":7946"
		}
		if name == 'e' {
			line += " -dir " + dir
		}
		p := startShell(t, net.hosts[host], line+" "+endpoints)
		p.AwaitLine("map[")
		return p
	}
	a, b, c := start('a', "db=up"), start('b', "db=up"), start('c', "db=up")
	d, e := start('d', "web=first cache=first"), start('e', "web=first cache=first")
	awaitEndpoints("db map[a:up b:up c:up]", a, b, c, d, e)
	awaitEndpoints("web map[d:first e:first]", a, b, c, d, e)
	awaitEndpoints("cache map[d:first e:first]", a, b, c, d, e)

	t.Log("kill")
	d.Kill()
	e.Kill()
	awaitEndpoints("web map[]", a, b, c)
	awaitEndpoints("cache map[]", a, b, c)
	checked := map[*proctest.Process]int{} // bytes of output so far
	for _, p := range []*proctest.Process{a, b, c} {
		checked[p] = len(p.Stdout.String())
	}

	t.Log("restart after the failure was detected")
	d, e = start('d', "web=second queue=second"), start('e', "web=second queue=second")
	checked[d], checked[e] = 0, 0
	awaitEndpoints("web map[d:second e:second]", a, b, c, d, e)
	awaitEndpoints("queue map[d:second e:second]", a, b, c, d, e)

	t.Log("restart at once")
	d.Kill()
	d = start('d', "web=third")
	e.Kill()
	e = start('e', "web=third")
	checked[d], checked[e] = 0, 0
	awaitEndpoints("web map[d:third e:third]", a, b, c, d, e)
	awaitEndpoints("queue map[]", a, b, c, d, e)
	awaitEndpoints("db map[a:up b:up c:up]", d, e)

	t.Log("partition")
	net.partition([hosts]int{0, 0, 0, 1, 1})
	awaitEndpoints("web map[]", a, b, c)
	awaitEndpoints("db map[]", d, e)
	awaitEndpoints("db map[a:up b:up c:up]", a, b, c)
	awaitEndpoints("web map[d:third e:third]", d, e)

	t.Log("heal")
	net.partition([hosts]int{})
	awaitEndpoints("web map[d:third e:third]", a, b, c, d, e)
	awaitEndpoints("db map[a:up b:up c:up]", a, b, c, d, e)
	awaitEndpoints("queue map[]", a, b, c, d, e)

	t.Log("leave")
	e.Terminate()
	awaitEndpoints("web map[d:third]", a, b, c, d)

	for p, from := range checked {
		if output := p.Stdout.String()[from:]; strings.Contains(output, "first") {
			t.Errorf("%s showed an endpoint of a dead process again:\n%s", p.Cmd, output)
		}
	}
}

func TestGuideRegistryWithKV(t *testing.T) {
	t.Parallel()
	host := newNetwork(t).hosts[0]
	startShell(t, host, "exec kv -name a").AwaitServing("a")
	command, want, _ := strings.Cut(fromGuide(t, "```console\n\\$ (kv watch.*?)```"), "\n")
	watch := startShell(t, host, "exec "+command)
	renewals := startShell(t, host, fromGuide(t, "```sh\n(while .*?)```"))
	watch.AwaitLine("set ")

	unfiltered := startShell(t, host, "exec kv watch services/")
	unfiltered.Await("a renewal", func() bool { return strings.Count(unfiltered.Stdout.String(), "set ") >= 2 })
	renewals.Stop(syscall.SIGTERM)
	watch.Await("the expiry", func() bool { return strings.Count(watch.Stdout.String(), "\n") >= 2 })
	if got := watch.Stdout.String(); got != want {
		t.Errorf("%s printed %q, want %q", command, got, want)
	}
}

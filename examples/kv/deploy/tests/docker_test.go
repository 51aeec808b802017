package tests

import (
	"encoding/json"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/moby/patternmatcher"
	"github.com/moby/patternmatcher/ignorefile"

	"github.com/insecure-scuttlebutt/scuttlebutt/examples/internal/proctest"
)

const repository = "../../../.."

// An instruction is one step of a Dockerfile.
type instruction struct {
	name  string
	flags map[string]string // such as --from=build
	args  []string
}

// readDockerfile returns the stages of the Dockerfile. Each begins with its FROM.
func readDockerfile() (stages [][]instruction, err error) {
	text, err := os.ReadFile("../Dockerfile")
	for line := range strings.Lines(strings.ReplaceAll(string(text), "\\\n", "")) {
		words := strings.Fields(line)
		if len(words) == 0 || words[0][0] == '#' {
			continue
		}
		in := instruction{name: words[0], flags: map[string]string{}, args: words[1:]}
		for ; strings.HasPrefix(in.args[0], "--"); in.args = in.args[1:] {
			name, value, _ := strings.Cut(in.args[0], "=")
			in.flags[name] = value
		}
		if in.name == "FROM" {
			stages = append(stages, nil)
		}
		stages[len(stages)-1] = append(stages[len(stages)-1], in)
	}
	return stages, err
}

// buildImage follows the Dockerfile without a container engine, with this machine's Go in place of
// the base image. Each stage becomes a subdirectory of dir, and the one without a name is "image".
func buildImage(dir string) error {
	stages, err := readDockerfile()
	if err != nil {
		return err
	}
	var root, workdir string
	for _, in := range slices.Concat(stages...) {
		switch in.name {
		case "FROM":
			root = filepath.Join(dir, "image")
			if len(in.args) == 3 {
				root = filepath.Join(dir, in.args[2])
			}
			workdir = root
		case "WORKDIR":
			workdir = filepath.Join(root, in.args[0])
		case "COPY":
			switch stage := in.flags["--from"]; {
			case stage != "":
				err = copyPath(filepath.Join(dir, stage, in.args[0]), filepath.Join(root, in.args[1]))
			case slices.Equal(in.args, []string{".", "."}):
				err = copyContext(workdir)
			default:
				err = fmt.Errorf("the test does not implement COPY %v", in.args)
			}
		case "RUN":
			cmd := exec.Command("sh", "-c", strings.Join(in.args, " "))
			cmd.Dir, cmd.Env = workdir, append(os.Environ(), "TARGETARCH="+runtime.GOARCH)
			err = proctest.Run(cmd)
		case "ARG", "USER", "ENV", "VOLUME", "EXPOSE", "STOPSIGNAL", "ENTRYPOINT": // these create no files
		default:
			err = fmt.Errorf("the test does not implement %s", in.name)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// copyContext copies the files that .dockerignore admits to dir.
func copyContext(dir string) error {
	file, err := os.Open(filepath.Join(repository, ".dockerignore"))
	if err != nil {
		return err
	}
	defer file.Close()
	patterns, err := ignorefile.ReadAll(file)
	if err != nil {
		return err
	}
	ignored, err := patternmatcher.New(patterns)
	if err != nil {
		return err
	}
	return fs.WalkDir(os.DirFS(repository), ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil || !entry.Type().IsRegular() {
			return err
		}
		if skip, err := ignored.MatchesOrParentMatches(name); skip || err != nil {
			return err
		}
		return copyPath(filepath.Join(repository, name), filepath.Join(dir, name))
	})
}

// copyPath copies a file or a directory, and creates the parents of the copy.
func copyPath(from, to string) error {
	info, err := os.Stat(from)
	if err != nil {
		return err
	}
	if info.IsDir() {
		return os.CopyFS(to, os.DirFS(from))
	}
	data, err := os.ReadFile(from)
	if err != nil {
		return err
	}
	if err := os.MkdirAll(filepath.Dir(to), 0o755); err != nil {
		return err
	}
	return os.WriteFile(to, data, info.Mode())
}

// program returns the path of the kv that the Dockerfile built.
func program() string { return filepath.Join(imageDir, "image/usr/local/bin/kv") }

// argsOf returns the arguments of all instructions with a name in the Dockerfile's last stage.
func argsOf(t *testing.T, name string) (args []string) {
	t.Helper()
	stages, err := readDockerfile()
	must(t, err)
	for _, in := range stages[len(stages)-1] {
		if in.name == name {
			args = append(args, in.args...)
		}
	}
	if len(args) == 0 {
		t.Fatalf("the image has no %s", name)
	}
	return args
}

// installImage gives a host the files, environment, and command line of the image.
func installImage(t *testing.T, h *host) {
	t.Helper()
	must(t, proctest.Run(exec.Command("cp", "-R", filepath.Join(imageDir, "image")+"/.", h.root)))
	must(t, json.Unmarshal([]byte(strings.Join(argsOf(t, "ENTRYPOINT"), " ")), &h.args))
	for _, setting := range argsOf(t, "ENV") {
		name, value, _ := strings.Cut(setting, "=")
		h.env[name] = value
	}
}

// checkCommands checks that the program also works as a client in the daemon's environment, as with
// docker exec and kubectl exec.
func checkCommands(t *testing.T, h *host) {
	t.Helper()
	cmd := h.command("kv", "get", "greeting")
	cmd.Env = append(cmd.Env, "KV_TOKEN="+readToken)
	if out, err := cmd.CombinedOutput(); err != nil || string(out) != "hello" {
		t.Errorf("kv get in the container: got %q, %v, want hello", out, err)
	}
}

// checkGossipPort checks that a daemon gossips on one of the declared ports, over both protocols.
// The ports have the form 7946/udp.
func checkGossipPort(t *testing.T, h *host, d *daemon, ports []string) {
	t.Helper()
	_, members := d.send("GET", "/v1/members", readToken, "")
	if !slices.ContainsFunc(ports, func(port string) bool {
		number, udp := strings.CutSuffix(port, "/udp")
		return udp && slices.Contains(ports, number+"/tcp") && strings.Contains(members, `"`+h.ip+":"+number+`"`)
	}) {
		t.Errorf("the ports %q do not include TCP and UDP for the address of %s in %s", ports, h.name, members)
	}
}

func TestDockerfile(t *testing.T) {
	t.Parallel()
	hosts, ports := newHosts(t, "a", "b"), argsOf(t, "EXPOSE")
	publish(hosts, func(h *host) string { return h.name })
	for _, h := range hosts {
		installImage(t, h)
		h.env["KV_JOIN"] = "a,b"
		h.env["KV_KEY_FILE"] = "/etc/kv/gossip.key"
		h.env["KV_ACCESS"] = "/etc/kv/access"
		h.writeFile("/etc/kv/gossip.key", gossipKey)
		h.writeFile("/etc/kv/access", accessRules)
		h.port = strings.TrimSuffix(ports[len(ports)-1], "/tcp")
	}
	daemons := checkCluster(t, hosts, argsOf(t, "VOLUME")[0], "/readyz")
	checkProtected(t, daemons[0])
	checkGossipPort(t, hosts[0], daemons[0], ports)
	checkCommands(t, hosts[0])
	checkGracePeriod(t, hosts[0], 10*time.Second)
}

// The image listens on all interfaces, so it does not start without secrets.
func TestDockerfileNeedsSecrets(t *testing.T) {
	t.Parallel()
	h := newHosts(t, "a")[0]
	installImage(t, h)
	for _, tt := range []struct{ access, want string }{{"", "-access is required"}, {"anyone", "-key plain"}} {
		h.env["KV_ACCESS"] = tt.access
		cmd := h.command(h.args...)
		out, _ := cmd.CombinedOutput()
		if code := cmd.ProcessState.ExitCode(); code != 2 || !strings.Contains(string(out), tt.want) {
			t.Errorf("KV_ACCESS=%s: got status %d and %q, want 2 and %q", tt.access, code, out, tt.want)
		}
	}
}

// Unless the image declares its stop signal, SIGHUP cancels Docker's next restart of a container.
func TestDockerfileStopSignal(t *testing.T) {
	if got := argsOf(t, "STOPSIGNAL"); !slices.Equal(got, []string{"SIGTERM"}) {
		t.Errorf("the stop signal is %q, want SIGTERM", got)
	}
}

// The base image does not download a newer toolchain, so it must have the version in go.mod.
func TestDockerfileGoVersion(t *testing.T) {
	stages, err := readDockerfile()
	must(t, err)
	module, err := os.ReadFile(filepath.Join(repository, "go.mod"))
	must(t, err)
	base := stages[0][0].args[0]
	if _, version, _ := strings.Cut(base, "golang:"); !strings.Contains(string(module), "\ngo "+version+".") {
		t.Errorf("the base image %s does not have the Go version in go.mod", base)
	}
}

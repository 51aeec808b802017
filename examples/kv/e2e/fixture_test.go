// Package e2e tests kv by running daemons as child processes.
//
// The slower tests need the build tag long, and most of those also run under the race detector. The
// tests of scale and latency need the tags long and soak.
package e2e

import (
	"bytes"
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"io"
	"log"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"reflect"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/examples/internal/proctest"
	"github.com/insecure-scuttlebutt/scuttlebutt/examples/kv/internal/api"
	"github.com/insecure-scuttlebutt/scuttlebutt/examples/kv/internal/cli"
	view "github.com/insecure-scuttlebutt/scuttlebutt/gossip/debug"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/gossiptest"
)

var fullSize = flag.Bool("full", false, "run the end-to-end tests with many keys and restarts")

// sized returns the size of a test: large with -full, and small otherwise.
func sized(small, large int) int {
	if *fullSize {
		return large
	}
	return small
}

func TestMain(m *testing.M) {
	// The tests mostly wait, so a few run on each core unless -parallel says otherwise. Many more
	// would starve the daemons on a busy machine.
	flag.Set("test.parallel", strconv.Itoa(4*runtime.GOMAXPROCS(0)))
	flag.Parse()
	// By default, a program built with -race sleeps for a second before it exits.
	os.Setenv("GORACE", "atexit_sleep_ms=0 "+os.Getenv("GORACE"))
	var err error
	if buildDir, err = os.MkdirTemp("", "kv-test-"); err != nil {
		log.Fatal(err)
	}
	defer os.RemoveAll(buildDir)
	m.Run()
}

// buildDir is the temporary directory that holds the program.
var buildDir string

// build builds the program, once. The go command reruns a cached test only if a file that it read
// during m.Run has changed, and does not see what child processes read. So build must be called
// from a test, and it reads the directory of every package in the program.
var build = sync.OnceValues(func() (string, error) {
	dirs, err := exec.Command("go", "list", "-buildvcs=false", "-deps", "-f", "{{if and .Module .Module.Main}}{{.Dir}}{{end}}", "..").Output()
	if err != nil {
		return "", fmt.Errorf("go list: %w", err)
	}
	for dir := range strings.Lines(string(dirs)) {
		if _, err := os.ReadDir(strings.TrimSpace(dir)); err != nil {
			return "", err
		}
	}
	path := filepath.Join(buildDir, "kv")
	if runtime.GOOS == "windows" {
		path += ".exe"
	}
	return path, proctest.Build("..", path, fmt.Sprint("-race=", proctest.RaceEnabled()), ".")
})

// binary returns the path of the program.
func binary(t *testing.T) string {
	t.Helper()
	path, err := build()
	if err != nil {
		t.Fatal(err)
	}
	return path
}

// process is a daemon that runs as a child process.
type process struct {
	*proctest.Process // of the latest start

	t            *testing.T
	name         string
	gossip, http string   // addresses that the daemon printed
	args         []string // flags other than the name and addresses
	maxFiles     int      // limit on open files; 0 means the test's own
}

// startDaemon starts a daemon on a loopback address of its own and waits until it serves.
func startDaemon(t *testing.T, name string, args ...string) *process {
	t.Helper()
	addr := proctest.LoopbackHost() + ":0"
	p := &process{t: t, name: name, gossip: addr, http: addr, args: args}
	p.start()
	return p
}

// start starts the daemon, or restarts it on the same addresses, and waits until it serves.
func (p *process) start() {
	p.t.Helper()
	cmd := exec.Command(binary(p.t), append([]string{"-name", p.name, "-bind", p.gossip, "-http", p.http}, p.args...)...)
	if p.maxFiles > 0 {
		cmd = exec.Command("sh", append([]string{"-c", `ulimit -n "$0" && exec "$@"`, strconv.Itoa(p.maxFiles)}, cmd.Args...)...)
	}
	if !*fullSize && !proctest.RaceEnabled() {
		// Dozens of daemons share the machine, and their idle threads would spin.
		cmd.Env = append(os.Environ(), "GOMAXPROCS=1")
	}
	p.Process = proctest.Start(p.t, p.name, cmd)
	p.gossip, p.http = p.AwaitServing(p.name)
}

// kill ends the daemon as a crash would. Unlike Kill, it requires that the daemon is still running.
func (p *process) kill() {
	p.t.Helper()
	p.Stop(os.Kill)
}

// client times out, so that a hung daemon fails the test. It disables compression, because each
// compressor takes 0.8 MB and a daemon may keep one per processor.
var client = &http.Client{Timeout: gossiptest.Timeout, Transport: &http.Transport{DisableCompression: true}}

func (p *process) do(method, path string, body []byte) (int, []byte, error) {
	req, err := http.NewRequest(method, "http://"+p.http+path, bytes.NewReader(body))
	if err != nil {
		return 0, nil, err
	}
	resp, err := client.Do(req)
	if err != nil {
		return 0, nil, err
	}
	defer resp.Body.Close()
	got, err := io.ReadAll(resp.Body)
	return resp.StatusCode, got, err
}

// mustDo sends a request that must succeed, and returns the body of the response.
func (p *process) mustDo(method, path string, body []byte) []byte {
	p.t.Helper()
	code, got, err := p.do(method, path, body)
	if err != nil || code/100 != 2 {
		p.t.Fatalf("%s at %s: %s %s = %d %.200q, want success", p.name, p.http, method, path, code, errorOrBody(err, got))
	}
	return got
}

func (p *process) put(key, value string) {
	p.t.Helper()
	p.mustDo("PUT", "/v1/kv/"+url.PathEscape(key), []byte(value))
}

// checkValue returns nil if key has the value. An empty value means that the key must be absent.
func (p *process) checkValue(key, value string) error {
	code, got, err := p.do("GET", "/v1/kv/"+url.PathEscape(key), nil)
	switch {
	case err != nil:
		return err
	case value == "" && code == 404, code == 200 && string(got) == value && value != "":
		return nil
	default:
		return fmt.Errorf("%s: %s = %d %.80q, want %.80q", p.name, key, code, got, value)
	}
}

// checkKeys returns nil if the keys that begin with prefix, and their values, are exactly want.
func (p *process) checkKeys(prefix string, want map[string]string) error {
	code, body, err := p.do("GET", "/v1/kv?prefix="+url.QueryEscape(prefix), nil)
	if err != nil || code != 200 {
		return fmt.Errorf("%s: list = %d %s", p.name, code, errorOrBody(err, body))
	}
	var got map[string][]byte
	if err := json.Unmarshal(body, &got); err != nil {
		return err
	}
	for key, value := range want {
		if string(got[key]) != value {
			return fmt.Errorf("%s: %d of %d keys, %s = %.80q, want %.80q", p.name, len(got), len(want), key, got[key], value)
		}
	}
	if len(got) != len(want) {
		return fmt.Errorf("%s: %d keys, want %d", p.name, len(got), len(want))
	}
	return nil
}

func (p *process) status() view.Status {
	p.t.Helper()
	var s view.Status
	if err := json.Unmarshal(p.mustDo("GET", "/v1/status", nil), &s); err != nil {
		p.t.Fatal(err)
	}
	return s
}

// metric returns the sum of all series whose name and labels contain all of parts.
func (p *process) metric(parts ...string) float64 {
	p.t.Helper()
	sum := 0.0
series:
	for line := range strings.Lines(string(p.mustDo("GET", "/metrics", nil))) {
		name, value, ok := strings.Cut(strings.TrimSpace(line), "} ")
		if !ok {
			name, value, ok = strings.Cut(strings.TrimSpace(line), " ")
		}
		if !ok || strings.HasPrefix(line, "#") {
			continue
		}
		for _, part := range parts {
			if !strings.Contains(name, part) {
				continue series
			}
		}
		if v, err := strconv.ParseFloat(value, 64); err == nil {
			sum += v
		}
	}
	return sum
}

// checkAll calls f for each daemon and returns the first error.
func checkAll(procs []*process, f func(*process) error) error {
	for _, p := range procs {
		if err := f(p); err != nil {
			return err
		}
	}
	return nil
}

// eventuallyAll waits until f returns nil for every daemon.
func eventuallyAll(t *testing.T, what string, procs []*process, f func(*process) error) {
	t.Helper()
	gossiptest.Eventually(t, what, func() error { return checkAll(procs, f) })
}

// errorOrBody describes a failed request.
func errorOrBody(err error, body []byte) string {
	if err != nil {
		return err.Error()
	}
	return string(body)
}

// startThree starts a cluster and waits until every daemon sees the other two.
func startThree(t *testing.T, args ...string) []*process {
	t.Helper()
	a := startDaemon(t, "a", args...)
	b := startDaemon(t, "b", append(args, "-join", a.gossip)...)
	c := startDaemon(t, "c", append(args, "-join", a.gossip+","+b.gossip)...)
	a.args = append(args, "-join", b.gossip+","+c.gossip) // for restarts
	procs := []*process{a, b, c}
	waitForMembers(t, procs)
	return procs
}

// waitForMembers waits until every daemon sees all the others.
func waitForMembers(t *testing.T, procs []*process) {
	t.Helper()
	eventuallyAll(t, "membership", procs, func(p *process) error {
		if n := p.status().Peers; n != len(procs)-1 {
			return fmt.Errorf("%s sees %d peers, want %d", p.name, n, len(procs)-1)
		}
		return nil
	})
}

// putKeys writes n keys to each daemon concurrently, and returns the keys and values.
func putKeys(t *testing.T, procs []*process, prefix string, n int) map[string]string {
	t.Helper()
	var wg sync.WaitGroup
	errs := make([]error, len(procs))
	begin := time.Now()
	for i, p := range procs {
		wg.Go(func() {
			for k := range n {
				path := fmt.Sprintf("/v1/kv/%s%s/%d", prefix, p.name, k)
				if code, body, err := p.do("PUT", path, fmt.Appendf(nil, "value %d of %s", k, p.name)); err != nil || code != 204 {
					errs[i] = fmt.Errorf("%s: PUT %s = %d %s", p.name, path, code, errorOrBody(err, body))
					return
				}
			}
		})
	}
	wg.Wait()
	want := make(map[string]string)
	for i, p := range procs {
		if errs[i] != nil {
			t.Fatal(errs[i])
		}
		for k := range n {
			want[fmt.Sprintf("%s%s/%d", prefix, p.name, k)] = fmt.Sprintf("value %d of %s", k, p.name)
		}
	}
	t.Logf("%d keys written at each of %d daemons in %v", n, len(procs), time.Since(begin).Round(time.Millisecond))
	return want
}

// waitForConvergence waits until all daemons are clean and have the same state hash and vector.
func waitForConvergence(t *testing.T, procs []*process) {
	t.Helper()
	gossiptest.Eventually(t, "the daemons converge", func() error {
		first := procs[0].status()
		for _, p := range procs {
			s := p.status()
			if !s.Clean || s.Spaces[api.Space].Hash != first.Spaces[api.Space].Hash || !reflect.DeepEqual(s.Vector, first.Vector) {
				return fmt.Errorf("%s: %+v, but %s: %+v", first.Name, first, s.Name, s)
			}
		}
		return nil
	})
}

// kvCommand returns a process that runs kv with KV_HTTP set to addr.
func kvCommand(t *testing.T, addr string, args ...string) *exec.Cmd {
	t.Helper()
	path := binary(t) // the build does not count toward the timeout
	ctx, cancel := context.WithTimeout(t.Context(), gossiptest.Timeout)
	t.Cleanup(cancel)
	cmd := exec.CommandContext(ctx, path, args...)
	cmd.Env = append(os.Environ(), cli.EnvHTTP+"="+addr)
	return cmd
}

// run runs a command in this process, and returns its output and exit status. The command uses p
// unless args has -http.
func (p *process) run(stdin string, args ...string) (stdout, stderr string, code int) {
	var out, errs bytes.Buffer
	for name, value := range map[string]string{"-http": p.http, "-timeout": gossiptest.Timeout.String()} {
		if end := slices.Index(args, "--"); !slices.Contains(args, name) || end >= 0 && end < slices.Index(args, name) {
			args = slices.Insert(slices.Clone(args), 1, name, value)
		}
	}
	code = cli.Run(p.t.Context(), args, strings.NewReader(stdin), &out, &errs)
	return out.String(), errs.String(), code
}

// mustRun runs a command that must succeed, and returns its output.
func (p *process) mustRun(args ...string) string {
	p.t.Helper()
	out, errs, code := p.run("", args...)
	if code != 0 || errs != "" {
		p.t.Fatalf("kv %.80q = %d, %q; want success", args, code, errs)
	}
	return out
}

// mustRunJSON is like mustRun, but decodes the output as one line of JSON.
func mustRunJSON[T any](p *process, args ...string) (v T) {
	p.t.Helper()
	out := p.mustRun(args...)
	if err := json.Unmarshal([]byte(out), &v); err != nil || strings.Count(out, "\n") != 1 {
		p.t.Fatalf("kv %.80q printed %q, want one line of JSON: %v", args, out, err)
	}
	return v
}

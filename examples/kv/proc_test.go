package main

import (
	"bufio"
	"bytes"
	"encoding/json"
	"flag"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"runtime/debug"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	view "github.com/insecure-scuttlebutt/scuttlebutt/gossip/debug"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/gossiptest"
)

// binary is the daemon that the end-to-end tests run; empty with -short.
var binary string

var fullSize = flag.Bool("full", false, "run the end-to-end tests with many keys and restarts")

// sized returns the size of a test: large with -full, and small otherwise.
func sized(small, large int) int {
	if *fullSize {
		return large
	}
	return small
}

func TestMain(m *testing.M) {
	// The tests mostly wait, so all of them run at once unless -parallel says otherwise.
	// Under the race detector they are bound by the processor, and that many would starve the daemons.
	flag.Set("test.parallel", "128")
	if raceEnabled() {
		flag.Set("test.parallel", "12")
	}
	flag.Parse()
	// By default, a program built with -race sleeps for a second before it exits.
	os.Setenv("GORACE", "atexit_sleep_ms=0 "+os.Getenv("GORACE"))
	os.Exit(func() int {
		if testing.Short() {
			return m.Run()
		}
		dir, err := os.MkdirTemp("", "kv-test-")
		if err != nil {
			fmt.Fprintln(os.Stderr, err)
			return 1
		}
		defer os.RemoveAll(dir)
		binary = filepath.Join(dir, "kv")
		args := []string{"build", "-o", binary, "-ldflags=-w"} // links faster without debug information
		if raceEnabled() {
			args = append(args, "-race")
		}
		if out, err := exec.Command("go", append(args, ".")...).CombinedOutput(); err != nil {
			fmt.Fprintf(os.Stderr, "go build: %v\n%s", err, out)
			return 1
		}
		return m.Run()
	}())
}

// raceEnabled reports whether the tests run under the race detector. If so, the daemons do too.
func raceEnabled() bool {
	info, ok := debug.ReadBuildInfo()
	return ok && slices.Contains(info.Settings, debug.BuildSetting{Key: "-race", Value: "true"})
}

// process is a daemon that runs as a child process.
type process struct {
	t            *testing.T
	name         string
	gossip, http string // addresses that the daemon printed
	cmd          *exec.Cmd
	stderr       *output
	exited       chan struct{} // closed once cmd.Wait has returned
	args         []string      // flags other than the name and addresses
	maxFiles     int           // limit on open files; 0 means the test's own
}

// hasLoopbackRange reports whether the system serves all of 127.0.0.0/8, as Linux does.
var hasLoopbackRange = sync.OnceValue(func() bool {
	l, err := net.Listen("tcp", "127.1.2.3:0")
	if err == nil {
		l.Close()
	}
	return err == nil
})

// ownHost returns a random loopback IP address, or 127.0.0.1 if the system has no other. When a
// daemon on such an address ends, no other test takes its ports. So it can restart on them, and
// its peers and clients cannot reach another test's daemon by mistake.
func ownHost() string {
	if !hasLoopbackRange() {
		return "127.0.0.1"
	}
	return fmt.Sprintf("127.%d.%d.%d", 1+rand.IntN(254), rand.IntN(256), 1+rand.IntN(254))
}

// startDaemon starts a daemon on a loopback address of its own and waits until it serves.
func startDaemon(t *testing.T, name string, args ...string) *process {
	t.Helper()
	if binary == "" {
		t.Skip("end-to-end: not with -short") // it starts processes, which takes seconds
	}
	addr := ownHost() + ":0"
	p := &process{t: t, name: name, gossip: addr, http: addr, args: args}
	p.start()
	return p
}

// start starts the daemon, or restarts it on the same addresses, and waits until it serves.
func (p *process) start() {
	p.t.Helper()
	p.cmd = exec.Command(binary, append([]string{"-name", p.name, "-bind", p.gossip, "-http", p.http}, p.args...)...)
	if p.maxFiles > 0 {
		p.cmd = exec.Command("sh", append([]string{"-c", `ulimit -n "$0" && exec "$@"`, strconv.Itoa(p.maxFiles)}, p.cmd.Args...)...)
	}
	if !*fullSize && !raceEnabled() {
		// Dozens of daemons share the machine, and their idle threads would spin.
		p.cmd.Env = append(os.Environ(), "GOMAXPROCS=1")
	}
	p.stderr, p.exited = new(output), make(chan struct{})
	p.cmd.Stderr = p.stderr
	stdout, err := p.cmd.StdoutPipe()
	if err != nil {
		p.t.Fatal(err)
	}
	if err := p.cmd.Start(); err != nil {
		p.t.Fatal(err)
	}
	cmd, ended := p.cmd, p.exited
	lines := make(chan string, 1)
	go func() {
		line, _ := bufio.NewReader(stdout).ReadString('\n')
		lines <- line
		io.Copy(io.Discard, stdout)
		cmd.Wait()
		close(ended)
	}()
	p.t.Cleanup(func() {
		cmd.Process.Kill()
		<-ended
		if p.t.Failed() {
			p.t.Logf("%s (%s) wrote:\n%s", p.name, cmd.ProcessState, p.stderr.tail())
		}
	})
	select {
	case line := <-lines:
		var name string
		if _, err := fmt.Sscanf(line, "serving name=%s gossip=%s http=%s\n", &name, &p.gossip, &p.http); err != nil || name != p.name {
			p.t.Fatalf("%s printed %q and wrote:\n%s", p.name, line, p.stderr.tail())
		}
	case <-time.After(gossiptest.Timeout):
		p.t.Fatalf("%s does not serve:\n%s", p.name, p.stderr.tail())
	}
}

// kill ends the daemon as a crash would.
func (p *process) kill() {
	p.t.Helper()
	if err := p.cmd.Process.Kill(); err != nil {
		p.t.Fatal(err)
	}
	<-p.exited
}

// terminate sends a signal, waits for the daemon to exit, and returns its exit status and the time
// taken.
func (p *process) terminate(sig os.Signal) (int, time.Duration) {
	p.t.Helper()
	begin := time.Now()
	if err := p.cmd.Process.Signal(sig); err != nil {
		p.t.Fatal(err)
	}
	select {
	case <-p.exited:
	case <-time.After(gossiptest.Timeout):
		p.cmd.Process.Signal(syscall.SIGQUIT) // dump the goroutines
		p.t.Fatalf("%s still runs %v after %v", p.name, gossiptest.Timeout, sig)
	}
	return p.cmd.ProcessState.ExitCode(), time.Since(begin)
}

// client times out, so that a hung daemon fails the test. It disables compression, because each
// compressor takes 0.8 MB and a daemon may keep one per processor.
var client = &http.Client{Timeout: gossiptest.Timeout, Transport: &http.Transport{DisableCompression: true}}

// apiClient replaces http.DefaultClient, whose connections are closed whenever a parallel test
// closes an httptest.Server. It does not limit how long a response body lasts, so it suits streams.
var apiClient = &http.Client{Transport: &http.Transport{ResponseHeaderTimeout: gossiptest.Timeout}}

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
		p.t.Fatalf("%s at %s: %s %s = %d %.200q", p.name, p.http, method, path, code, errorOrBody(err, got))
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

// output gathers what a process writes.
type output struct {
	mu sync.Mutex
	b  bytes.Buffer
}

func (o *output) Write(p []byte) (int, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.b.Write(p)
}

func (o *output) all() string {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.b.String()
}

func (o *output) tail() string {
	s := o.all()
	return s[max(0, len(s)-4000):]
}

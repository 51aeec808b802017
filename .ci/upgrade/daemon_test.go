package upgrade

import (
	"bufio"
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/gossiptest"
)

// client has a timeout, so that a daemon that hangs fails the test instead of blocking it.
var client = &http.Client{Timeout: gossiptest.Timeout}

// A daemon is a kv node with a fixed name and addresses, which can be restarted with any release.
type daemon struct {
	t            *testing.T
	name         string
	gossip, http string
	flags        []string // additional flags
	release      release
	cmd          *exec.Cmd
	log          *bytes.Buffer
	exited       chan struct{}
}

// hosts counts the loopback addresses that were given to daemons.
var hosts atomic.Int32

// newDaemon returns a daemon that has not started. On Linux it gets its own loopback address, so
// that no other socket can take its ports while it restarts.
func newDaemon(t *testing.T, name string) *daemon {
	addr := "127.0.0.1:0"
	if runtime.GOOS == "linux" {
		addr = fmt.Sprintf("127.%d.%d.%d:0", 1+os.Getpid()>>8%250, os.Getpid()%256, hosts.Add(1)%250+1)
	}
	return &daemon{t: t, name: name, gossip: addr, http: addr}
}

// start runs the given release, and waits until it is serving.
func (d *daemon) start(r release, join []string) {
	d.t.Helper()
	args := []string{"-name", d.name, "-bind", d.gossip, "-http", d.http, "-report-interval", "200ms", "-key", "30313233343536373839616263646566"}
	args = append(args, d.flags...)
	if len(join) > 0 {
		args = append(args, "-join", strings.Join(join, ","))
	}
	d.release, d.cmd, d.log, d.exited = r, exec.Command(r.kv, args...), new(bytes.Buffer), make(chan struct{})
	d.cmd.Stderr = d.log
	stdout, err := d.cmd.StdoutPipe()
	if err != nil {
		d.t.Fatal(err)
	}
	if err := d.cmd.Start(); err != nil {
		d.t.Fatal(err)
	}
	cmd, exited, log := d.cmd, d.exited, d.log
	line, _ := bufio.NewReader(stdout).ReadString('\n') // also returns if the daemon exits
	go func() {
		io.Copy(io.Discard, stdout)
		cmd.Wait()
		close(exited)
	}()
	d.t.Cleanup(func() {
		cmd.Process.Kill()
		<-exited
		if d.t.Failed() {
			d.t.Logf("log of %s (%s):\n%s", d.name, r.name, log)
		}
	})
	var name, gossip, http string
	if _, err := fmt.Sscanf(line, "serving name=%s gossip=%s http=%s\n", &name, &gossip, &http); err != nil {
		d.t.Fatalf("%s (%s) printed %q, want a line that starts with \"serving\": %v", d.name, r.name, line, err)
	}
	if d.gossip != gossip { // keep the ports that the first start picked
		d.gossip, d.http = gossip, http
	}
}

// stop signals the daemon and waits until it exits.
func (d *daemon) stop(s syscall.Signal) {
	d.t.Helper()
	if err := d.cmd.Process.Signal(s); err != nil {
		d.t.Fatal(err)
	}
	<-d.exited
}

// do sends an HTTP request and returns the response body. A status other than 2xx is an error.
func (d *daemon) do(method, path, body string) ([]byte, error) {
	req, err := http.NewRequest(method, "http://"+d.http+path, strings.NewReader(body))
	if err != nil {
		return nil, err
	}
	resp, err := client.Do(req)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	got, err := io.ReadAll(resp.Body)
	if err == nil && resp.StatusCode/100 != 2 {
		err = fmt.Errorf("%s at %s: %s %s: %s %.200s", d.name, d.http, method, path, resp.Status, got)
	}
	return got, err
}

// checkKeys returns an error unless the daemon has exactly these keys and values.
func (d *daemon) checkKeys(want map[string]string) error {
	body, err := d.do("GET", "/v1/kv", "")
	if err != nil {
		return err
	}
	var got map[string][]byte
	if err := json.Unmarshal(body, &got); err != nil {
		return err
	}
	for key, value := range want {
		if string(got[key]) != value {
			return fmt.Errorf("%s: %s is %.40q, want %.40q", d.name, key, got[key], value)
		}
	}
	for key := range got {
		if _, ok := want[key]; !ok {
			return fmt.Errorf("%s: %s exists, want it deleted", d.name, key)
		}
	}
	if len(got) != len(want) {
		return fmt.Errorf("%s: %d keys, want %d", d.name, len(got), len(want))
	}
	return nil
}

// checkSettled returns an error unless the daemon is clean and has collected all tombstones.
func (d *daemon) checkSettled() error {
	var status struct {
		Clean  bool
		Spaces map[string]struct{ Tombstones int }
	}
	body, err := d.do("GET", "/v1/status", "")
	if err == nil {
		err = json.Unmarshal(body, &status)
	}
	for _, s := range status.Spaces {
		if s.Tombstones > 0 || !status.Clean {
			return fmt.Errorf("%s: clean %t, %d tombstones, want clean and none: %s", d.name, status.Clean, s.Tombstones, body)
		}
	}
	return err
}

// A writer writes and deletes keys one at a time, at any available daemon, and records the expected
// state.
type writer struct {
	daemons []*daemon
	want    map[string]string
	n       int
}

// during writes continuously while do runs.
func (w *writer) during(do func()) {
	var writes sync.WaitGroup
	defer writes.Wait()
	end := make(chan struct{})
	defer close(end)
	writes.Go(func() {
		for {
			select {
			case <-end:
				return
			default:
				w.write()
			}
		}
	})
	do()
}

// write makes the next write at the next daemon. If that fails, it tries the others in turn.
func (w *writer) write() {
	w.n++
	key, value := fmt.Sprint("key-", w.n*7919%500), fmt.Sprint("value ", w.n)
	method := "PUT"
	if w.n%3 == 0 {
		method = "DELETE"
	}
	for i := w.n; ; i++ {
		d := w.daemons[i%len(w.daemons)]
		if w.want[key] != "" && method == "DELETE" {
			if _, err := d.do("GET", "/v1/kv/"+key, ""); err != nil {
				continue // a restarted daemon cannot delete a key that it has not received yet
			}
		}
		if _, err := d.do(method, "/v1/kv/"+key, value); err == nil {
			break
		}
	}
	if delete(w.want, key); method == "PUT" {
		w.want[key] = value
	}
}

// converge waits until all daemons show the expected state. No writes may be in flight.
func (w *writer) converge(t *testing.T, what string) {
	t.Helper()
	gossiptest.Eventually(t, what, func() error {
		var errs []error
		for _, d := range w.daemons {
			errs = append(errs, d.checkKeys(w.want), d.checkSettled())
		}
		return errors.Join(errs...)
	})
}

// A cluster is upgraded one daemon at a time, and then downgraded, while keys are written and
// deleted. With every mix of releases, all daemons must show exactly the latest writes.
func TestRollingUpgrade(t *testing.T) {
	t.Run("in memory", func(t *testing.T) { rollingUpgrade(t, false) })
	if earlier.durable {
		t.Run("on disk", func(t *testing.T) { rollingUpgrade(t, true) })
	}
}

func rollingUpgrade(t *testing.T, durable bool) {
	w := &writer{want: map[string]string{}}
	others := func(d *daemon) (join []string) {
		for _, o := range w.daemons {
			if o != d {
				join = append(join, o.gossip)
			}
		}
		return join
	}
	for _, name := range []string{"a", "b", "c"} {
		d := newDaemon(t, name)
		if durable {
			d.flags = []string{"-data", t.TempDir(), "-sync", "interval"}
		}
		d.start(earlier, others(d))
		w.daemons = append(w.daemons, d)
	}
	for i := range 100 { // give restarted daemons a lot to fetch
		key, value := fmt.Sprint("large-", i), strings.Repeat(fmt.Sprint(i%10), 50_000)
		if _, err := w.daemons[i%3].do("PUT", "/v1/kv/"+key, value); err != nil {
			t.Fatal(err)
		}
		w.want[key] = value
	}
	for _, r := range []release{current, earlier} {
		for i, d := range w.daemons {
			if i == 1 { // crash one daemon, while the others have all its writes
				d.stop(syscall.SIGKILL)
			}
			w.during(func() {
				if i != 1 {
					d.stop(syscall.SIGTERM)
				}
				d.start(r, others(d))
			})
			for range 300 {
				w.write()
			}
			w.converge(t, fmt.Sprintf("the daemons converge after %s restarts with %s", d.name, r.name))
		}
	}
	t.Logf("%d writes", w.n)
}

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

// client gives up: a daemon that hangs is a failure, not a hanging test.
var client = &http.Client{Timeout: gossiptest.Timeout}

// daemon is a place for a kv daemon: a name and two addresses, whatever release runs there.
type daemon struct {
	t            *testing.T
	name         string
	gossip, http string
	flags        []string // further flags
	release      release
	cmd          *exec.Cmd
	log          *bytes.Buffer
	exited       chan struct{}
}

// hosts counts the loopback addresses that were given to daemons.
var hosts atomic.Int32

// newDaemon returns a daemon that has not started. It gets a loopback address of its own, where
// the system has several, so that no other socket can take its ports while it restarts.
func newDaemon(t *testing.T, name string) *daemon {
	addr := "127.0.0.1:0"
	if runtime.GOOS == "linux" {
		addr = fmt.Sprintf("127.%d.%d.%d:0", 1+os.Getpid()>>8%250, os.Getpid()%256, hosts.Add(1)%250+1)
	}
	return &daemon{t: t, name: name, gossip: addr, http: addr}
}

// start runs a release there, which joins the others, and waits until it serves.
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
	line, _ := bufio.NewReader(stdout).ReadString('\n') // it ends with the daemon, too
	go func() {
		io.Copy(io.Discard, stdout)
		cmd.Wait()
		close(exited)
	}()
	d.t.Cleanup(func() {
		cmd.Process.Kill()
		<-exited
		if d.t.Failed() {
			d.t.Logf("%s, of %s, wrote:\n%s", d.name, r.name, log)
		}
	})
	var name, gossip, http string
	if _, err := fmt.Sscanf(line, "serving name=%s gossip=%s http=%s\n", &name, &gossip, &http); err != nil {
		d.t.Fatalf("%s, of %s, printed %q: %v", d.name, r.name, line, err)
	}
	if d.gossip != gossip { // the first time, free ports were asked for
		d.gossip, d.http = gossip, http
	}
}

// stop ends the daemon and waits for that.
func (d *daemon) stop(s syscall.Signal) {
	d.t.Helper()
	if err := d.cmd.Process.Signal(s); err != nil {
		d.t.Fatal(err)
	}
	<-d.exited
}

// do returns the body of an answer; one that is no success is an error.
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

// has returns nil if the daemon has exactly these keys.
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
			return fmt.Errorf("%s: %s is there, and was deleted", d.name, key)
		}
	}
	if len(got) != len(want) {
		return fmt.Errorf("%s: %d keys, want %d", d.name, len(got), len(want))
	}
	return nil
}

// settled returns nil if the daemon is clean and has collected all tombstones.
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
			return fmt.Errorf("%s: clean %t, %d tombstones: %s", d.name, status.Clean, s.Tombstones, body)
		}
	}
	return err
}

// writer writes and deletes keys, one after the other, at any daemon that takes them.
type writer struct {
	daemons []*daemon
	want    map[string]string
	n       int
}

// during writes while do runs.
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

// write makes the next write, at the next daemon; if that one is about to end, at another.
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
				continue // it has just begun, and deletes only what it has got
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

// agree waits, while nothing is written, until all daemons show what was written.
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

// A cluster is upgraded daemon by daemon, and back, while keys are written and deleted: all
// show exactly what was written last, in every mixture.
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
	for i := range 100 { // much to fetch for who begins anew
		key, value := fmt.Sprint("large-", i), strings.Repeat(fmt.Sprint(i%10), 50_000)
		if _, err := w.daemons[i%3].do("PUT", "/v1/kv/"+key, value); err != nil {
			t.Fatal(err)
		}
		w.want[key] = value
	}
	for _, r := range []release{current, earlier} {
		for i, d := range w.daemons {
			if i == 1 { // one crashes, when the others have all it wrote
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
			w.converge(t, fmt.Sprintf("%s is of %s", d.name, r.name))
		}
	}
	t.Logf("%d writes", w.n)
}

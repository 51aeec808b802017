//go:build system

package upgrade

import (
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os/exec"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/examples/internal/proctest"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/gossiptest"
)

// A daemon is a kv node with a fixed name and addresses, which can be restarted with either
// release.
type daemon struct {
	*proctest.Process // of the latest start

	t            *testing.T
	name         string
	gossip, http string
	flags        []string // additional flags
	credentials  []string // the flags for a shared key or a certificate
	scheme       string   // of the HTTP API
	client       *http.Client
	release      release
}

// newDaemon returns a daemon that has not started.
func newDaemon(t *testing.T, name string) *daemon {
	addr := proctest.LoopbackHost() + ":0"
	return &daemon{
		t: t, name: name, gossip: addr, http: addr,
		credentials: []string{"-key", "30313233343536373839616263646566"},
		scheme:      "http",
		client:      &http.Client{Timeout: gossiptest.Timeout}, // a daemon that hangs fails the test instead of blocking it
	}
}

// useCertificate replaces the shared key with a certificate from ca. The daemon then uses mutual TLS
// for gossip, and serves its API over HTTPS.
func (d *daemon) useCertificate(ca *gossiptest.Authority) {
	d.t.Helper()
	d.credentials = certificateFlags(d.t, ca, d.name)
	d.scheme = "https"
	d.client.Transport = &http.Transport{TLSClientConfig: &tls.Config{RootCAs: ca.Pool(), ServerName: d.name}}
	d.t.Cleanup(d.client.CloseIdleConnections)
}

// certificateFlags issues a certificate for a node, and returns the flags that name its files.
func certificateFlags(t *testing.T, ca *gossiptest.Authority, name string) []string {
	t.Helper()
	files, err := ca.Write(t.TempDir(), name, ca.Issue(time.Now().Add(time.Hour), name))
	if err != nil {
		t.Fatal(err)
	}
	return []string{"-tls-cert", files.Cert, "-tls-key", files.Key, "-tls-ca", files.CA}
}

// start runs the given release, and waits until it is serving.
func (d *daemon) start(r release, join []string) {
	d.t.Helper()
	args := []string{"-name", d.name, "-bind", d.gossip, "-http", d.http, "-report-interval", "200ms"}
	args = append(args, d.credentials...)
	args = append(args, d.flags...)
	if len(join) > 0 {
		args = append(args, "-join", strings.Join(join, ","))
	}
	d.release, d.Process = r, proctest.Start(d.t, d.name+" ("+r.name+")", exec.Command(r.kv, args...))
	gossip, http := d.AwaitServing(d.name)
	if d.gossip != gossip { // keep the ports that the first start picked
		d.gossip, d.http = gossip, http
	}
}

// do sends an HTTP request and returns the response body. A status other than 2xx is an error.
func (d *daemon) do(method, path, body string) ([]byte, error) {
	req, err := http.NewRequest(method, d.scheme+"://"+d.http+path, strings.NewReader(body))
	if err != nil {
		return nil, err
	}
	resp, err := d.client.Do(req)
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

// checkSettled returns an error unless the daemon is clean and has collected all tombstones, apart
// from those that its reserve keeps while a node is away.
func (d *daemon) checkSettled() error {
	var status struct {
		Clean      bool
		Spaces     map[string]struct{ Tombstones int }
		Collection struct {
			Reserve struct {
				Tombstones int
				Nodes      []string
			}
		}
	}
	body, err := d.do("GET", "/v1/status", "")
	if err == nil {
		err = json.Unmarshal(body, &status)
	}
	if err != nil {
		return err
	}

	tombstones := 0
	for _, s := range status.Spaces {
		tombstones += s.Tombstones
	}
	if r := status.Collection.Reserve; len(r.Nodes) > 0 {
		tombstones -= r.Tombstones
	}
	if tombstones > 0 || !status.Clean {
		return fmt.Errorf("%s: clean %t, %d tombstones, want clean and none: %s", d.name, status.Clean, tombstones, body)
	}
	return nil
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
			errs = append(errs, d.checkKeys(w.want), d.checkSettled(), d.checkUnderstood())
		}
		return errors.Join(errs...)
	})
}

// A cluster is upgraded one daemon at a time, and then rolled back, while keys are written and
// deleted. With every mix of releases, all daemons must show exactly the latest writes.
func TestRollingUpgrade(t *testing.T) {
	t.Parallel()
	t.Run("in memory", func(t *testing.T) { upgradeAndRollBack(t, func(*daemon) {}) })
	t.Run("on disk", func(t *testing.T) {
		upgradeAndRollBack(t, func(d *daemon) { d.flags = []string{"-data", t.TempDir(), "-sync", "interval"} })
	})

	// The daemons keep no data on disk, so each new process must fetch everything over TLS.
	t.Run("with certificates", func(t *testing.T) {
		ca := gossiptest.NewAuthority()
		daemons := upgradeAndRollBack(t, func(d *daemon) { d.useCertificate(ca) })
		daemons[0].Stop(syscall.SIGTERM)
		daemons[0].start(current, []string{daemons[1].gossip})
		checkRejectsOutsider(t, daemons[0])
	})
}

// checkRejectsOutsider checks that a daemon without credentials cannot join through seed, which
// shows that the cluster has not fallen back to plain text.
func checkRejectsOutsider(t *testing.T, seed *daemon) {
	outsider := newDaemon(t, "outsider")
	outsider.credentials = nil
	outsider.start(current, []string{seed.gossip})
	gossiptest.Eventually(t, "a daemon without a certificate is rejected", func() error {
		var status struct {
			FailedSeeds []string `json:"failed_seeds"`
		}
		body, err := outsider.do("GET", "/v1/status", "")
		if err != nil {
			return err
		}
		if err := json.Unmarshal(body, &status); err != nil {
			return err
		}
		if len(status.FailedSeeds) != 1 || !strings.Contains(status.FailedSeeds[0], "certificate") {
			return fmt.Errorf("the failed seeds are %q, want %s with a cause that mentions certificates", status.FailedSeeds, seed.gossip)
		}
		return nil
	})
}

// upgradeAndRollBack starts three daemons of the previous release, and moves them to the current
// code and back. It calls configure before a daemon's first start, and returns the running daemons.
func upgradeAndRollBack(t *testing.T, configure func(*daemon)) []*daemon {
	t.Parallel() // the clusters mostly wait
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
		configure(d)
		d.start(previous, others(d))
		w.daemons = append(w.daemons, d)
	}
	for i := range 100 { // give restarted daemons a lot to fetch
		key, value := fmt.Sprint("large-", i), strings.Repeat(fmt.Sprint(i%10), 50_000)
		if _, err := w.daemons[i%3].do("PUT", "/v1/kv/"+key, value); err != nil {
			t.Fatal(err)
		}
		w.want[key] = value
	}
	for _, r := range []release{current, previous} {
		for i, d := range w.daemons {
			if i == 1 { // crash one daemon, while the others have all its writes
				d.Stop(syscall.SIGKILL)
			}
			w.during(func() {
				if i != 1 {
					d.Stop(syscall.SIGTERM)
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
	return w.daemons
}

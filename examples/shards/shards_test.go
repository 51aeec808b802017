//go:build (long || race) && unix

// CI runs these tests only with the race detector.

package main

import (
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"os"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/examples/internal/proctest"
)

func TestMain(m *testing.M) {
	if _, err := fmt.Sscan(os.Getenv("SHARDS_TEST_PARTITIONS"), &numPartitions); err != nil {
		numPartitions = 8 // enough for three nodes
	}
	groupConfig.Node.ReportInterval = 500 * time.Millisecond // so that tombstones are collected during a test
	proctest.Main(m, main)
}

// timeout limits each wait.
const timeout = time.Minute

// eventually waits until check returns nil.
func eventually(t *testing.T, check func() error) {
	t.Helper()
	deadline := time.Now().Add(timeout)
	for err := check(); err != nil; err = check() {
		if time.Now().After(deadline) || !pause(t.Context(), poll) {
			t.Fatal(err)
		}
	}
}

// A process is a running node.
type process struct {
	*proctest.Process
	name, dir, gossip, http string
}

// launch starts a node on free ports.
func launch(t *testing.T, name, dir string, seeds ...*process) *process {
	t.Helper()
	var join []string
	for _, s := range seeds {
		join = append(join, s.gossip)
	}
	cmd := proctest.Self(t, "-name", name, "-dir", dir, "-cluster", fmt.Sprint(t.Name(), os.Getpid()),
		"-bind", "127.0.0.1:0", "-http", "127.0.0.1:0", "-join", strings.Join(join, ","))
	cmd.Env = append(cmd.Env, fmt.Sprint("SHARDS_TEST_PARTITIONS=", numPartitions))
	return &process{Process: proctest.Start(t, name, cmd), name: name, dir: dir}
}

// awaitServing waits until the node serves clients.
func (p *process) awaitServing(t *testing.T) *process {
	t.Helper()
	p.gossip, p.http = p.AwaitServing(p.name)
	return p
}

// start starts a node with an empty directory.
func start(t *testing.T, name string, seeds ...*process) *process {
	t.Helper()
	return launch(t, name, t.TempDir(), seeds...).awaitServing(t)
}

// restart starts a node that has ended again.
func (p *process) restart(t *testing.T, seeds ...*process) *process {
	t.Helper()
	return launch(t, p.name, p.dir, seeds...).awaitServing(t)
}

// terminate stops the processes gracefully, all at once.
func terminate(t *testing.T, all ...*process) {
	t.Helper()
	for _, p := range all {
		p.Signal(syscall.SIGTERM)
	}
	for _, p := range all {
		p.WaitOK()
	}
}

// decommission removes a node from the cluster, and checks that it keeps nothing.
func (p *process) decommission(t *testing.T) {
	t.Helper()
	p.expect(t, "POST", "/decommission", "", http.StatusAccepted, "")
	p.WaitOK()
	if left := p.stored(t); len(left) > 0 {
		t.Fatalf("%s still has %v", p.name, left)
	}
}

// stored lists the node's directory of partitions.
func (p *process) stored(t *testing.T) (names []string) {
	t.Helper()
	files, err := os.ReadDir(p.dir + "/partitions")
	if err != nil {
		t.Fatal(err)
	}
	for _, f := range files {
		names = append(names, f.Name())
	}
	return names
}

// The client keeps no connections, because a server that shuts down waits for those that were never used.
var client = &http.Client{Transport: &http.Transport{DisableKeepAlives: true}, Timeout: timeout}

// do sends a request. If there is no response, the status is 0, and the body describes the error.
func (p *process) do(method, path, body string) (status int, response string) {
	req, err := http.NewRequest(method, "http://"+p.http+path, strings.NewReader(body))
	if err != nil {
		return 0, err.Error()
	}
	resp, err := client.Do(req)
	if err != nil {
		return 0, err.Error()
	}
	defer resp.Body.Close()
	b, err := io.ReadAll(resp.Body)
	if err != nil {
		return 0, err.Error()
	}
	return resp.StatusCode, string(b)
}

// expect sends a request, and checks the status and a part of the response.
func (p *process) expect(t *testing.T, method, path, body string, wantStatus int, want string) {
	t.Helper()
	if status, got := p.do(method, path, body); status != wantStatus || !strings.Contains(got, want) {
		t.Fatalf("%s %.50s at %s: %d %.200q, want %d %.200q", method, path, p.name, status, got, wantStatus, want)
	}
}

// status returns the node's report on the cluster.
func (p *process) status() (all map[string]nodeStatus, err error) {
	status, body := p.do("GET", "/status", "")
	if err := json.Unmarshal([]byte(body), &all); err != nil {
		return nil, fmt.Errorf("status at %s: %d %q", p.name, status, body)
	}
	return all, nil
}

// awaitPlacement waits until the processes are the whole cluster, each has some partitions, and each
// partition is on two of them, or on the only one.
func awaitPlacement(t *testing.T, all ...*process) {
	t.Helper()
	eventually(t, func() error {
		status, err := all[0].status()
		if err != nil {
			return err
		}
		if len(status) != len(all) {
			return fmt.Errorf("the status lists %v, want %d nodes", slices.Sorted(maps.Keys(status)), len(all))
		}
		holders := map[string]int{}
		for _, p := range all {
			s := status[p.name]
			if stored := p.stored(t); len(stored) == 0 || len(stored) != len(s.Partitions) {
				return fmt.Errorf("%s stores %v, and has the status %+v", p.name, stored, s)
			}
			for name := range s.Partitions {
				holders[name]++
			}
		}
		if want := slices.Repeat([]int{min(2, len(all))}, numPartitions); !slices.Equal(slices.Collect(maps.Values(holders)), want) {
			return fmt.Errorf("the partitions have %v copies, want %d each", holders, want[0])
		}
		return nil
	})
}

// startCluster starts one node, and then all others at once. Their names are not valid host names.
func startCluster(t *testing.T, size int) []*process {
	all := []*process{start(t, "old/0")}
	for i := 1; i < size; i++ {
		all = append(all, launch(t, fmt.Sprint("old/", i), t.TempDir(), all[0]))
	}
	for _, p := range all[1:] {
		p.awaitServing(t)
	}
	awaitPlacement(t, all...)
	return all
}

// Two nodes create every partition before they meet, as nodes that start together can.
func TestPartitionsCreatedTwice(t *testing.T) {
	t.Parallel()
	a, b := start(t, "a"), start(t, "b")
	awaitPlacement(t, a)
	awaitPlacement(t, b)
	for i := range 100 {
		[]*process{a, b}[i%2].expect(t, "PUT", fmt.Sprint("/keys/", i), fmt.Sprint("value ", i), http.StatusNoContent, "")
	}
	c := start(t, "c", a, b)
	awaitPlacement(t, a, b, c)
	eventually(t, func() error {
		for i := range 100 {
			if status, got := c.do("GET", fmt.Sprint("/keys/", i), ""); got != fmt.Sprint("value ", i) {
				return fmt.Errorf("key %d: %d %q", i, status, got)
			}
		}
		return nil
	})
}

// A node whose peer is down confirms no write until the peer is forgotten.
func TestForget(t *testing.T) {
	t.Parallel()
	all := startCluster(t, 2)
	a, b := all[0], all[1]
	a.expect(t, "PUT", "/keys/k", "before", http.StatusNoContent, "")
	a.expect(t, "POST", "/forget/"+b.name, "", http.StatusConflict, "alive")
	a.expect(t, "POST", "/forget/nobody", "", http.StatusNotFound, "nobody")
	terminate(t, b)
	a.expect(t, "GET", "/keys/k", "", http.StatusOK, "before")
	if status, err := a.status(); status[b.name].Error == "" {
		t.Errorf("the status is %v (%v), want an error for %s", status, err, b.name)
	}
	impatient := &http.Client{Transport: client.Transport, Timeout: 500 * time.Millisecond}
	req, _ := http.NewRequest("DELETE", "http://"+a.http+"/keys/k", nil)
	if resp, err := impatient.Do(req); err == nil {
		resp.Body.Close()
		t.Errorf("a write to one of two copies is answered with %s", resp.Status)
	}
	a.expect(t, "POST", "/forget/"+b.name, "", http.StatusNoContent, "")
	a.expect(t, "PUT", "/keys/k", "after", http.StatusNoContent, "")
	awaitPlacement(t, a)
}

func TestSingleNode(t *testing.T) {
	t.Parallel()
	a := start(t, "a")
	awaitPlacement(t, a)
	largest := strings.Repeat("\xff", maxValue)
	values := map[string]string{"empty": "", "a/b": "path", "%2F%3F%20%FF%00": "escaped", strings.Repeat("k", maxKey): largest}
	for key, value := range values {
		a.expect(t, "GET", "/keys/"+key, "", http.StatusNotFound, "no such key")
		a.expect(t, "PUT", "/keys/"+key, value, http.StatusNoContent, "")
	}
	a.expect(t, "PUT", "/keys/", "", http.StatusBadRequest, "a key must have")
	a.expect(t, "PUT", "/keys/"+strings.Repeat("k", maxKey+1), "", http.StatusBadRequest, "a key must have")
	a.expect(t, "PUT", "/keys/k", largest+"x", http.StatusRequestEntityTooLarge, "a value must have")
	a.expect(t, "POST", "/keys/k", "", http.StatusMethodNotAllowed, "")
	a.expect(t, "POST", "/decommission", "", http.StatusConflict, "no other node")
	terminate(t, a)
	a = a.restart(t)
	awaitPlacement(t, a)
	for key, value := range values {
		a.expect(t, "GET", "/keys/"+key, "", http.StatusOK, value)
		a.expect(t, "DELETE", "/keys/"+key, "", http.StatusNoContent, "")
		a.expect(t, "GET", "/keys/"+key, "", http.StatusNotFound, "no such key")
	}
}

func TestReplaceAndRestart(t *testing.T) {
	t.Parallel()
	all := startCluster(t, 3)
	l := startLoad(t, all...)
	l.awaitWrites(t, 100)

	l.use(all[1:]...)
	all[0].decommission(t)
	all[0] = start(t, "new", all[1:]...)
	awaitPlacement(t, all...)

	// A node keeps its copies when it stops, and writes continue without it.
	before := all[2].stored(t)
	l.use(all[:2]...)
	terminate(t, all[2])
	if after := all[2].stored(t); !slices.Equal(after, before) {
		t.Errorf("%s stores %v after SIGTERM, want %v", all[2].name, after, before)
	}
	l.awaitWrites(t, 100)
	all[2] = all[2].restart(t, all[:2]...)

	l.use(all[1:]...)
	all[0].Kill()
	all[0] = all[0].restart(t, all[1:]...)
	l.use(all...)
	l.awaitWrites(t, 100)
	awaitPlacement(t, all...)
	l.check(t, all...)
}

func TestSeedDoesNotAnswer(t *testing.T) {
	t.Parallel()
	silent, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer silent.Close()
	p := launch(t, "a", t.TempDir(), &process{gossip: silent.Addr().String()})
	if reason := p.AwaitLine("this node is not ready"); !strings.Contains(reason, silent.Addr().String()) {
		t.Errorf("the node waits with %s, want the seed %s in it", reason, silent.Addr())
	}
	if out := p.Stdout.String(); out != "" {
		t.Errorf("the node prints %q, want it not to serve an empty map", out)
	}
}

func TestOtherSiteCannotDecommission(t *testing.T) {
	t.Parallel()
	a := start(t, "a")
	req, err := http.NewRequest(http.MethodPost, "http://"+a.http+"/decommission", nil)
	if err != nil {
		t.Fatal(err)
	}
	req.Header.Set("Sec-Fetch-Site", "cross-site")
	resp, err := client.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	resp.Body.Close()
	if resp.StatusCode != http.StatusForbidden {
		t.Errorf("a decommission from another site = %s, want 403", resp.Status)
	}
}

// Status 0 after a decommission means that the directory can be deleted.
func TestInterruptedDecommissionFails(t *testing.T) {
	t.Parallel()
	a := start(t, "a")
	b := start(t, "b", a)
	awaitPlacement(t, a, b)

	b.Signal(syscall.SIGSTOP)
	a.expect(t, "POST", "/decommission", "", http.StatusAccepted, "")
	if status := a.Stop(syscall.SIGTERM); status != 1 || !strings.Contains(a.Stderr.String(), "keep -dir") {
		t.Errorf("exit status %d with the partitions %v, want 1 and the advice to keep them", status, a.stored(t))
	}
}

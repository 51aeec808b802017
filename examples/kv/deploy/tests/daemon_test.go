package tests

import (
	"io"
	"net/http"
	"os/exec"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/examples/kv/internal/kvtest"
)

// timeout limits every wait. It is long, because the machine may be busy.
const timeout = 2 * time.Minute

// The tokens in accessRules.
const (
	writeToken = "writer-token"
	readToken  = "reader-token"
)

const accessRules = "write token " + writeToken + "\nread token " + readToken + "\n"

var client = &http.Client{Timeout: timeout, Transport: &http.Transport{DisableKeepAlives: true}}

// A daemon is one kv process.
type daemon struct {
	t      *testing.T
	url    string
	cmd    *exec.Cmd
	log    kvtest.Buffer // standard error
	exited chan struct{}
}

// launch starts a daemon whose API is at addr, and kills it when the test ends.
func launch(t *testing.T, cmd *exec.Cmd, addr string) *daemon {
	t.Helper()
	d := &daemon{t: t, url: "http://" + addr, cmd: cmd, exited: make(chan struct{})}
	cmd.Stderr = &d.log
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	must(t, cmd.Start())
	go func() {
		cmd.Wait()
		close(d.exited)
	}()
	t.Cleanup(func() {
		d.kill()
		if t.Failed() {
			t.Logf("log of %s:\n%s", addr, d.log.String())
		}
	})
	return d
}

func (d *daemon) kill() {
	d.cmd.Process.Kill()
	<-d.exited
}

// stop sends SIGTERM, and checks that the daemon exits with status 0.
func (d *daemon) stop() {
	d.t.Helper()
	must(d.t, d.cmd.Process.Signal(syscall.SIGTERM))
	select {
	case <-d.exited:
	case <-time.After(timeout):
		d.t.Fatalf("%s is still running after SIGTERM", d.url)
	}
	if !d.cmd.ProcessState.Success() {
		d.t.Fatalf("%s after SIGTERM: got %v, want exit status 0", d.url, d.cmd.ProcessState)
	}
}

// await polls until ok returns true. It fails if the daemon exits.
func (d *daemon) await(what string, ok func() bool) {
	d.t.Helper()
	for deadline := time.After(timeout); !ok(); {
		select {
		case <-d.exited:
			d.t.Fatalf("waiting for %s: %s ended with %v", what, d.url, d.cmd.ProcessState)
		case <-deadline:
			d.t.Fatalf("%s: timed out waiting for %s", d.url, what)
		case <-time.After(20 * time.Millisecond):
		}
	}
}

// awaitOK waits until a GET without credentials returns status 200.
func (d *daemon) awaitOK(path string) {
	d.t.Helper()
	d.await("status 200 from "+path, func() bool {
		status, _ := d.send("GET", path, "", "")
		return status == http.StatusOK
	})
}

// awaitMembers waits until the daemon lists count members in a state.
func (d *daemon) awaitMembers(count int, state string) {
	d.t.Helper()
	d.await("members that are "+state, func() bool {
		_, body := d.send("GET", "/v1/members", writeToken, "")
		return strings.Count(body, `"state":"`+state+`"`) == count
	})
}

// send sends a request, with a token unless that is empty. If there is no response, it returns
// status 0 and the cause.
func (d *daemon) send(method, path, token, body string) (int, string) {
	d.t.Helper()
	req, err := http.NewRequest(method, d.url+path, strings.NewReader(body))
	must(d.t, err)
	if token != "" {
		req.Header.Set("Authorization", "Bearer "+token)
	}
	resp, err := client.Do(req)
	if err != nil {
		return 0, err.Error()
	}
	defer resp.Body.Close()
	got, err := io.ReadAll(resp.Body)
	if err != nil {
		return 0, err.Error()
	}
	return resp.StatusCode, string(got)
}

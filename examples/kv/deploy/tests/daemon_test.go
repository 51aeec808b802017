package tests

import (
	"io"
	"net/http"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/examples/internal/proctest"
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
	*proctest.Process
	t   *testing.T
	url string
}

// launch starts a daemon whose API is at addr, and kills it when the test ends.
func launch(t *testing.T, cmd *exec.Cmd, addr string) *daemon {
	t.Helper()
	return &daemon{Process: proctest.Start(t, addr, cmd), t: t, url: "http://" + addr}
}

// awaitOK waits until a GET without credentials returns status 200.
func (d *daemon) awaitOK(path string) {
	d.t.Helper()
	d.Await("status 200 from "+path, func() bool {
		status, _ := d.send("GET", path, "", "")
		return status == http.StatusOK
	})
}

// awaitMembers waits until the daemon lists count members in a state.
func (d *daemon) awaitMembers(count int, state string) {
	d.t.Helper()
	d.Await("members that are "+state, func() bool {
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

//go:build system && linux

package faults

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/examples/internal/proctest"
)

// A daemon is one kv process. No two daemons have the same HTTP address, so each response is known
// to come from one process.
type daemon struct {
	process
	url    string
	child  *proctest.Process
	ending bool // the test has told it to exit
}

var httpClient = &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: 8}}

// A response is an HTTP response with its whole body.
type response struct {
	code int
	etag string
	body string
}

// request sends a request, which is conditional if ifMatch is not empty.
func (d *daemon) request(timeout time.Duration, method, path, body, ifMatch string) (response, error) {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, method, d.url+path, strings.NewReader(body))
	if err != nil {
		return response{}, err
	}
	if ifMatch != "" {
		req.Header.Set("If-Match", ifMatch)
	}
	resp, err := httpClient.Do(req)
	if err != nil {
		return response{}, err
	}
	defer resp.Body.Close()
	got, err := io.ReadAll(resp.Body)
	return response{resp.StatusCode, resp.Header.Get("ETag"), string(got)}, err
}

// requestTimeout is longer than kv itself lets a request wait.
const requestTimeout = 15 * time.Second

// call returns the body of a successful response, or else an error.
func (d *daemon) call(method, path string) (string, error) {
	r, err := d.request(requestTimeout, method, path, "", "")
	if err == nil && r.code/100 != 2 {
		err = fmt.Errorf("status %d: %s", r.code, r.body)
	}
	if err != nil {
		return "", fmt.Errorf("%s: %s %s: %w", d, method, path, err)
	}
	return r.body, nil
}

func (d *daemon) getJSON(path string, v any) error {
	body, err := d.call("GET", path)
	if err != nil {
		return err
	}
	return json.Unmarshal([]byte(body), v)
}

// A vector maps each replica to the version up to which a daemon has its updates.
type vector map[string]uint64

// status is the part of /v1/status that the test uses.
type status struct {
	Clean      bool
	Vector     vector
	Spaces     struct{ KV struct{ Tombstones int } }
	Collection struct {
		Waiting           []string
		Collected, Resets int
		Reserve           struct {
			Tombstones int
			Nodes      []string
		}
	}
}

func (d *daemon) status() (s status, err error) {
	err = d.getJSON("/v1/status", &s)
	return s, err
}

// list returns the clients' keys as the daemon shows them.
func (d *daemon) list() (state, error) {
	var values map[string][]byte
	if err := d.getJSON("/v1/kv?prefix="+keyPrefix, &values); err != nil {
		return nil, err
	}
	s := make(state, len(values))
	for key, value := range values {
		s[key] = versionOf(key, string(value))
	}
	return s, nil
}

// valueOf returns the value that clients write as a version of a key.
func valueOf(key string, version int) string { return fmt.Sprint(key, "=", version) }

// versionOf is the inverse of valueOf. It returns garbled for any other value.
func versionOf(key, value string) int {
	version, err := strconv.Atoi(strings.TrimPrefix(value, key+"="))
	if err != nil || version < 1 || value != valueOf(key, version) {
		return garbled
	}
	return version
}

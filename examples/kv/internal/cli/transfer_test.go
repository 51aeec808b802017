package cli

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/insecure-scuttlebutt/scuttlebutt/examples/kv/internal/api"
	"github.com/insecure-scuttlebutt/scuttlebutt/examples/kv/internal/kvtest"
	"github.com/insecure-scuttlebutt/scuttlebutt/examples/kv/internal/server"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
)

const fastLine = 50_000_000 / 8 // bytes per second

// remote is a daemon at the end of a simulated path with a round trip of 80 ms.
type remote struct {
	transport *http.Transport
	requests  int // of the latest command

	// proxy, if set, sees each request first. It returns nil and no error to forward it.
	proxy func(*http.Request) (*http.Response, error)
}

// startRemote must be called in a synctest bubble.
func startRemote(t *testing.T, bytesPerSecond int, space gossip.SpaceConfig) *remote {
	node, keys := kvtest.StartMemoryNode(t, space)
	s := server.New(server.Config{Node: node, Keys: keys, Metrics: prometheus.NewRegistry(), Log: slog.New(slog.DiscardHandler), Heartbeat: time.Hour})
	line := kvtest.NewLine(bytesPerSecond)
	go s.Serve(line)
	t.Cleanup(func() { s.Shutdown() })
	return &remote{transport: line.Transport()}
}

func (d *remote) RoundTrip(r *http.Request) (*http.Response, error) {
	d.requests++
	time.Sleep(80 * time.Millisecond)
	if d.proxy != nil {
		if resp, err := d.proxy(r); resp != nil || err != nil {
			return resp, err
		}
	}
	return d.transport.RoundTrip(r)
}

// run runs a command, and returns its output.
func (d *remote) run(t *testing.T, command func(*caller, context.Context) error, input string, args ...string) (string, error) {
	d.requests = 0
	var out strings.Builder
	c := &caller{
		client: &http.Client{Transport: d}, base: "http://localhost", timeout: defaultTimeout,
		args: args, stdin: strings.NewReader(input), stdout: &out, stderr: t.Output(),
	}
	err := command(c, t.Context())
	return out.String(), err
}

func listValues(c *caller, ctx context.Context) error {
	c.values = true
	return c.list(ctx)
}

// sampleLines formats n keys in order, each with a value of the given size.
func sampleLines(format string, n, size int) string {
	var b strings.Builder
	value := strings.Repeat("v", size)
	for i := range n {
		fmt.Fprintf(&b, format+"\n", fmt.Sprintf("%06d", i), value)
	}
	return b.String()
}

const exportFormat = `{"key":"%s","text":"%s"}`

// dropSizeHeaders is a proxy that drops the requests for sized pages and partial imports.
func dropSizeHeaders(r *http.Request) (*http.Response, error) {
	r.Header.Del(api.PageBytesHeader)
	r.Header.Del(api.PartialHeader)
	return nil, nil
}

// limitBodies refuses bodies over 1 MiB, as many proxies do.
func limitBodies(r *http.Request) (*http.Response, error) {
	if r.ContentLength <= 1<<20 {
		return nil, nil
	}
	w := httptest.NewRecorder()
	w.WriteHeader(http.StatusRequestEntityTooLarge)
	return w.Result(), nil
}

func TestTransferRoundTrips(t *testing.T) {
	checkRoundTrips(t, []roundTripCase{{"dropped headers", fastLine, 3000, 50, dropSizeHeaders, 4, 47}})
}

type roundTripCase struct {
	name                string
	speed, keys, size   int
	proxy               func(*http.Request) (*http.Response, error)
	maxImport, maxPages int // requests
}

func checkRoundTrips(t *testing.T, cases []roundTripCase) {
	for _, tt := range cases {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				d := startRemote(t, tt.speed, gossip.SpaceConfig{})
				d.proxy = tt.proxy
				input := sampleLines(exportFormat, tt.keys, tt.size)
				check := func(name string, command func(*caller, context.Context) error, want string, maxRequests int, args ...string) {
					if got, err := d.run(t, command, input, args...); err != nil || got != want {
						t.Errorf("%s = %.80q (%d bytes), %v; want %.80q (%d bytes)", name, got, len(got), err, want, len(want))
					}
					if d.requests > maxRequests {
						t.Errorf("%s took %d requests, want at most %d", name, d.requests, maxRequests)
					}
				}
				check("import", (*caller).importFile, fmt.Sprintf("imported keys=%d\n", tt.keys), tt.maxImport, "-")
				check("export", (*caller).export, input, tt.maxPages)
				check("list", (*caller).list, sampleLines("%[1]s", tt.keys, 0), 1)
				check("list -values", listValues, sampleLines("%s %s", tt.keys, tt.size), tt.maxPages)
			})
		})
	}
}

// An import stops exactly at a refused line, even in the middle of a request with many batches.
func TestImportStopsWithinRequest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := startRemote(t, fastLine, gossip.SpaceConfig{MaxKeys: 4321})
		overwrites := sampleLines(exportFormat, 1000, 1) // the quota would allow these
		_, err := d.run(t, (*caller).importFile, sampleLines(exportFormat, 6000, 5)+overwrites, "-")
		if !kvtest.ErrorHas(err, "line 4322: ") || !kvtest.ErrorHas(err, "keys written: 4321") {
			t.Errorf("import = %v, want a failure at line 4322", err)
		}
		if got, err := d.run(t, (*caller).export, ""); err != nil || got != sampleLines(exportFormat, 4321, 5) {
			t.Errorf("export = %.80q (%d bytes), %v; want the first 4321 lines", got, len(got), err)
		}
	})
}

// If a response is lost, any batch of its request may have been written.
func TestImportLosesResponse(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := startRemote(t, fastLine, gossip.SpaceConfig{})
		d.proxy = func(*http.Request) (*http.Response, error) {
			if d.requests == 3 { // after the check for readiness, and the first batch
				return nil, errors.New("connection reset")
			}
			return nil, nil
		}
		_, err := d.run(t, (*caller).importFile, sampleLines(exportFormat, 5000, 5), "-")
		var first, last int
		if _, scanErr := fmt.Sscanf(fmt.Sprint(err), "lines %d to %d:", &first, &last); scanErr != nil {
			t.Fatalf("import = %v, want a range of lines", err)
		}
		want := fmt.Sprintf("keys written: 1000, and possibly %d more", last-1000)
		if first != 1001 || !kvtest.ErrorHas(err, want) {
			t.Errorf("import = %v, want line 1001 and %q", err, want)
		}
	})
}

//go:build long || race

package server

import (
	"bytes"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/insecure-scuttlebutt/scuttlebutt/examples/kv/internal/api"
	"github.com/insecure-scuttlebutt/scuttlebutt/examples/kv/internal/kvtest"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
)

// transferValue sends a request that moves a value of the largest size, in either direction.
func transferValue(client *http.Client, request string) error {
	method, path, _ := strings.Cut(request, " ")
	var body io.Reader
	if method != http.MethodGet {
		body = strings.NewReader(fmt.Sprintf(`{"key":"k","text":%q}`, strings.Repeat("v", api.MaxValue-100)))
	}
	r, err := http.NewRequest(method, "http://localhost"+path, body)
	if err != nil {
		return err
	}
	resp, err := client.Do(r)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if resp.StatusCode/100 != 2 {
		return fmt.Errorf("status %d", resp.StatusCode)
	}
	if method == http.MethodGet {
		_, err = io.CopyN(io.Discard, resp.Body, api.MaxValue)
	}
	return err
}

// A transfer may take minutes on a slow line, but one that only trickles is cut off.
func TestTimeoutsFollowProgress(t *testing.T) {
	requests := []string{"PUT /v1/kv/k", "POST /v1/import", "GET /v1/kv/k", "GET /v1/kv", "GET /v1/export", "GET /v1/watch", "GET /v1/backup"}
	for _, request := range requests {
		for speed, succeeds := range map[int]bool{2000: true, 300: false} {
			t.Run(fmt.Sprint(request, " ", speed), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					defer time.Sleep(time.Minute) // the bubble's clock must run until the last slow read ends
					node, keys := kvtest.StartMemoryNode(t, gossip.SpaceConfig{})
					if err := keys.Set(t.Context(), "k", bytes.Repeat([]byte("v"), api.MaxValue)); err != nil {
						t.Fatal(err)
					}
					s := New(Config{Node: node, Keys: keys, Metrics: prometheus.NewRegistry(), Log: slog.New(slog.DiscardHandler), Heartbeat: time.Hour})
					line := kvtest.NewLine(speed)
					go s.Serve(line)
					defer s.Shutdown()
					err := transferValue(&http.Client{Transport: line.Transport()}, request)
					if (err == nil) != succeeds {
						t.Errorf("at %d bytes per second: got error %v, want success: %t", speed, err, succeeds)
					}
				})
			})
		}
	}
}

// Progress does not extend a deadline that a handler has set, as the access policy does.
func TestOverriddenDeadlineHolds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		handler := http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			if err := http.NewResponseController(w).SetWriteDeadline(time.Now().Add(5 * time.Second)); err != nil {
				t.Error(err)
			}
			w.Write(make([]byte, api.MaxValue))
		})
		server := http.Server{Handler: renewDeadlines(handler), WriteTimeout: responseTimeout}
		line := kvtest.NewLine(progressBytes)
		go server.Serve(line)
		defer server.Close()
		if err := transferValue(&http.Client{Transport: line.Transport()}, "GET /"); err == nil {
			t.Error("the response is complete, want it cut off")
		}
	})
}

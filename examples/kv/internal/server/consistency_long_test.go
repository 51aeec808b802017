//go:build long || race

// CI runs these tests only with the race detector.

package server

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/examples/kv/internal/api"
	"github.com/insecure-scuttlebutt/scuttlebutt/examples/kv/internal/kvtest"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/gossiptest"
)

// A write that cannot be confirmed still takes effect, and a request with the token of an unknown
// write fails.
func TestConfirmWithoutPeers(t *testing.T) {
	t.Parallel()
	// The write itself must fit into this timeout, which then ends the wait for confirmation.
	base, h := serve(t, func(s *Server) { s.handler.writeTimeout = 5 * time.Second })
	url := base + "/v1/kv/k"
	if code, body, _ := kvtest.Do(t, "PUT", url+"?confirm=2", []byte("v")); code != http.StatusGatewayTimeout || !strings.Contains(string(body), "written") {
		t.Errorf("PUT with confirm=2 = %d %s, want 504 and that it was written", code, body)
	}
	h.writeTimeout = gossiptest.Timeout
	if code, _, _ := kvtest.Do(t, "GET", url, nil); code != http.StatusOK {
		t.Errorf("GET of the unconfirmed write = %d, want 200", code)
	}
	for _, confirm := range []string{"0", "-1", "most", "", "2&confirm=3"} {
		if code, body, _ := kvtest.Do(t, "PUT", base+"/v1/kv/other?confirm="+confirm, nil); code != http.StatusBadRequest {
			t.Errorf("PUT with confirm=%s = %d %s, want 400", confirm, code, body)
		}
	}
	if h.keys.Len() != 1 {
		t.Errorf("%d keys, want 1: a refused write took effect", h.keys.Len())
	}
	code, _, header := kvtest.Do(t, "DELETE", url+"?confirm=all", nil)
	if code != http.StatusNoContent || header.Get(api.TokenHeader) == "" {
		t.Errorf("DELETE with confirm=all = %d, %v; want 204 and a token", code, header)
	}

	// Get tokens from a node that never joins, and from a node of another cluster.
	tokens := map[string]string{}
	for _, cluster := range []string{"", "other"} {
		n, keys := kvtest.StartNode(t, gossip.Config{Name: "foreign", Cluster: cluster})
		if err := keys.Set(t.Context(), "k", []byte("v")); err != nil {
			t.Fatal(err)
		}
		tokens[cluster] = n.Token()
	}
	own := header.Get(api.TokenHeader)
	for _, tt := range []struct {
		token string
		want  int
	}{
		{own, http.StatusNotFound}, // the key was deleted
		{own + " , " + own, http.StatusNotFound},
		{own + "," + tokens[""], http.StatusServiceUnavailable},
		{tokens["other"], http.StatusBadRequest},
		{"nonsense", http.StatusBadRequest},
		{strings.Repeat(own+",", maxTokens+1), http.StatusBadRequest},
	} {
		h.tokenTimeout = gossiptest.Timeout
		if tt.want == http.StatusServiceUnavailable {
			h.tokenTimeout = 50 * time.Millisecond
		}
		if code, body, _ := kvtest.Do(t, "GET", url, nil, api.TokenHeader, tt.token); code != tt.want {
			t.Errorf("%s: %s: got %d %s, want %d", api.TokenHeader, tt.token, code, body, tt.want)
		}
	}
}

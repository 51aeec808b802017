package main

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/gossiptest"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// callWith is call with a token.
func callWith(t *testing.T, method, url, token string) (int, string) {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), method, url, strings.NewReader("v"))
	if err != nil {
		t.Fatal(err)
	}
	req.Header.Set(tokenHeader, token)
	resp, err := apiClient.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	var body strings.Builder
	if err := resp.Write(&body); err != nil {
		t.Fatal(err)
	}
	return resp.StatusCode, body.String()
}

// A write that cannot be confirmed still takes effect, and a request with the token of an unknown
// write fails.
func TestConfirmWithoutPeers(t *testing.T) {
	t.Parallel()
	// The write itself must fit into this timeout, which then ends the wait for confirmation.
	base, a := serveWith(t, func(a *handler, _ *http.Server) { a.writeTimeout = 5 * time.Second })
	url := base + "/v1/kv/k"
	if code, body, _ := call(t, "PUT", url+"?confirm=2", []byte("v")); code != http.StatusGatewayTimeout || !strings.Contains(string(body), "written") {
		t.Errorf("confirm=2: %d %s", code, body)
	}
	a.writeTimeout = gossiptest.Timeout
	if code, _, _ := call(t, "GET", url, nil); code != http.StatusOK {
		t.Errorf("GET of what is not confirmed: %d", code)
	}
	for _, confirm := range []string{"0", "-1", "most", "", "2&confirm=3"} {
		if code, body, _ := call(t, "PUT", base+"/v1/kv/other?confirm="+confirm, nil); code != http.StatusBadRequest {
			t.Errorf("confirm=%s: %d %s", confirm, code, body)
		}
	}
	if a.keys.Len() != 1 {
		t.Errorf("%d keys, want 1: what was refused was written", a.keys.Len())
	}
	code, _, header := call(t, "DELETE", url+"?confirm=all", nil)
	if code != http.StatusNoContent || header.Get(tokenHeader) == "" {
		t.Errorf("DELETE: %d, %v", code, header)
	}

	// Get tokens from a node that never joins, and from a node of another cluster.
	tokens := map[string]string{}
	for _, cluster := range []string{"", "other"} {
		n, err := gossip.Start(t.Context(), gossip.Config{Name: "stranger", Bind: "127.0.0.1:0", Cluster: cluster})
		if err != nil {
			t.Fatal(err)
		}
		defer n.Close()
		m := new(model.Map[string])
		if err := n.Attach(space, m); err != nil {
			t.Fatal(err)
		}
		if err := m.Set(t.Context(), "k", "v"); err != nil {
			t.Fatal(err)
		}
		tokens[cluster] = gossip.Token(n)
	}
	own := header.Get(tokenHeader)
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
		a.tokenTimeout = gossiptest.Timeout
		if tt.want == http.StatusServiceUnavailable {
			a.tokenTimeout = 50 * time.Millisecond
		}
		if code, answer := callWith(t, "GET", url, tt.token); code != tt.want {
			t.Errorf("%s: %s: got %s, want %d", tokenHeader, tt.token, answer, tt.want)
		}
	}
}

// A write that all daemons confirmed is visible everywhere. Any other write is visible with its
// token.
func TestConfirmAndTokens(t *testing.T) {
	t.Parallel()
	procs := startThree(t)
	for i := range 60 {
		here, there := procs[i%3], procs[(i+1+i%2)%3]
		path, token := fmt.Sprintf("/v1/kv/k%d", i), ""
		confirm := []string{"", "?confirm=all", "?confirm=3"}[i%3]
		code, body, header := call(t, "PUT", "http://"+here.http+path+confirm, []byte("v"))
		if code != http.StatusNoContent {
			t.Fatalf("PUT %s%s: %d %s", path, confirm, code, body)
		}
		if confirm == "" {
			token = header.Get(tokenHeader)
		}
		if code, answer := callWith(t, "GET", "http://"+there.http+path, token); code != http.StatusOK {
			t.Errorf("GET %s at %s, written at %s%s: %s", path, there.name, here.name, confirm, answer)
		}
	}
}

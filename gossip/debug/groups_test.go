package debug_test

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/debug"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/gossiptest"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/group"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
)

func TestGroups(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := gossiptest.Start(t, "a", "b", "c")
		h := debug.Handler(c.Node("c")) // c joins no group
		check := func(path string, status int, want string) {
			t.Helper()
			w := httptest.NewRecorder()
			h.ServeHTTP(w, httptest.NewRequest(http.MethodGet, path, nil))
			if got := strings.TrimSpace(w.Body.String()); w.Code != status || got != want {
				t.Errorf("GET %s = %d %s, want %d %s", path, w.Code, got, status, want)
			}
		}
		const noHost = `{"error":"this node cannot list the groups, because it has no group.Host"}`
		check("/groups", 404, noHost)

		hosts := map[string]*group.Host{}
		for _, name := range []string{"a", "b", "c"} {
			host, err := group.Open(t.Context(), c.Node(name), t.TempDir())
			if err != nil {
				t.Fatal(err)
			}
			defer host.Close()
			hosts[name] = host
		}
		check("/groups", 200, `{"groups":[],"more":false}`)

		join := func(node, name string, cfg group.Config) *group.Group {
			t.Helper()
			g, err := hosts[node].Join(t.Context(), name, cfg)
			if err != nil {
				t.Fatal(err)
			}
			time.Sleep(5 * time.Second) // virtual time
			return g
		}
		join("a", "eu", group.Config{})
		join("b", "eu", group.Config{})
		if err := join("a", "us", group.Config{Stored: true}).Close(); err != nil {
			t.Fatal(err)
		}
		c.Agree()
		join("b", "us", group.Config{}) // waits for a
		const (
			eu = `{"name":"eu","members":[{"name":"a","live":true,"holder":true},{"name":"b","live":true,"holder":true}]}`
			us = `{"name":"us","members":[{"name":"a","live":false,"holder":true},{"name":"b","live":true,"holder":false}]}`
		)
		check("/groups", 200, `{"groups":[`+eu+`,`+us+`],"more":false}`)
		check("/groups?limit=1", 200, `{"groups":[`+eu+`],"more":true}`)
		check("/groups?prefix=e&limit=1", 200, `{"groups":[`+eu+`],"more":false}`)
		check("/groups?limit=0", 400, `{"error":"limit: want a number above 0, got \"0\""}`)

		if err := hosts["c"].Close(); err != nil {
			t.Fatal(err)
		}
		check("/groups", 404, noHost)
	})
}

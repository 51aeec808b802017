package debug_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log"
	"math"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/debug"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/gossiptest"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// attachAll attaches a populated model of each type to node a, and one with a value that cannot be
// decoded.
func attachAll(t *testing.T, c *gossiptest.Cluster) {
	t.Helper()
	var (
		settings model.Map[any]
		hits     model.Counter
		tags     model.Set[string]
		drafts   model.Register[string]
		feed     model.Log[string]
		roles    model.Presence[string]
		services model.PresenceMap[string]
		tasks    model.List[string]
		notes    model.Text
		old      model.Map[struct{ N string }]
		now      model.Map[struct{ N int }]
	)
	a, b, ctx := c.Node("a"), c.Node("b"), t.Context()
	for space, h := range map[string]model.Handle{
		"settings": &settings, "hits": &hits, "tags": &tags, "drafts": &drafts, "a/feed": &feed, "roles": &roles, "old": &now, "tasks": &tasks, "notes": &notes,
		"services": &services,
	} {
		if err := a.Attach(space, h); err != nil {
			t.Fatal(err)
		}
	}
	if err := b.Attach("old", &old); err != nil {
		t.Fatal(err)
	}
	for _, err := range []error{
		settings.Set(ctx, "a<b", 1), settings.Set(ctx, "list", []any{"x", math.NaN()}), settings.Set(ctx, "z", nil),
		hits.Add(ctx, "home", 3), tags.Add(ctx, "post", "go", "gossip"), drafts.Set(ctx, "intro", "hello"),
		services.Set(ctx, "db", ":5432"), services.Set(ctx, "web", ":80"),
		feed.Append(ctx, "up"), roles.Set(ctx, "web"), tasks.Append(ctx, "today", "shop", "cook"), notes.Insert(ctx, "todo", 0, "tea"), old.Set(ctx, "k", struct{ N string }{"x"}),
	} {
		if err != nil {
			t.Fatal(err)
		}
	}
	c.Agree()
}

func TestSpaces(t *testing.T) {
	t.Parallel()
	c := gossiptest.Start(t, "a", "b")
	attachAll(t, c)
	h := http.StripPrefix("/debug/gossip", debug.Handler(c.Node("a")))
	for path, want := range map[string]string{
		"settings":                  `{"type":"map","entries":[{"name":"a<b","value":1},{"name":"list","value":"[x NaN]"},{"name":"z","value":null}],"more":false}`,
		"settings?limit=1":          `{"type":"map","entries":[{"name":"a<b","value":1}],"more":true}`,
		"settings?prefix=l&limit=1": `{"type":"map","entries":[{"name":"list","value":"[x NaN]"}],"more":false}`,
		"hits":                      `{"type":"counter","entries":[{"name":"home","value":3}],"more":false}`,
		"tags":                      `{"type":"set","entries":[{"name":"post","value":["go","gossip"]}],"more":false}`,
		"drafts":                    `"name":"intro","value":[{"Value":"hello","Replica":{"Node":"a"`,
		"a%2Ffeed":                  `"value":{"Value":"up","Replica":{"Node":"a"`,
		"roles":                     `{"type":"presence","entries":[{"name":"a","value":"web"}],"more":false}`,
		"services?prefix=w":         `{"type":"presencemap","entries":[{"name":"web@a","value":":80"}],"more":false}`,
		"services?writers=true":     `{"name":"db@a","value":":5432"`,
		"tasks":                     `{"type":"list","entries":[{"name":"today","value":["shop","cook"]}],"more":false}`,
		"notes":                     `{"type":"text","entries":[{"name":"todo","value":"tea"}],"more":false}`,
		"old":                       `{"name":"k","value":"error: model: cannot decode the value: \"k\"`,
		"none":                      `{"error":"no model is attached to this space"}`,
		"gossip:members":            `{"error":"no model is attached to this space"}`,
		"settings?cut=4&prefix=l":   `{"name":"list","value":"[x N …"}`,
		"settings?cut=x":            `{"error":"cut: want a number above 0, got \"x\""}`,
		"settings?writers=true":     `{"name":"a<b","value":1,"writer":"a","time":"20`,
		"settings?limit=0":          `{"error":"limit: want a number above 0, got \"0\""}`,
	} {
		w := httptest.NewRecorder()
		h.ServeHTTP(w, httptest.NewRequest(http.MethodGet, "/debug/gossip/spaces/"+path, nil))
		if got := w.Body.String(); !strings.Contains(got, want) || !json.Valid([]byte(got)) || (w.Code == 200) == strings.HasPrefix(got, `{"error"`) {
			t.Errorf("%s: %d %s, want %s", path, w.Code, got, want)
		}
		if got := w.Header().Get("Cache-Control"); got != "no-store" {
			t.Errorf("%s: Cache-Control = %q, want no-store", path, got)
		}
	}
	w := httptest.NewRecorder()
	h.ServeHTTP(w, httptest.NewRequest(http.MethodPost, "/debug/gossip/spaces/hits", nil))
	if w.Code != http.StatusMethodNotAllowed {
		t.Errorf("POST: got status %d, want 405", w.Code)
	}
}

// Both /status and /nodes name the node that collection is waiting for.
func TestWaitingFor(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := gossiptest.Start(t, "a", "b", "c")
		var m model.Map[string]
		if err := c.Node("a").Attach("s", &m); err != nil {
			t.Fatal(err)
		}
		h := debug.Handler(c.Node("a"))
		check := func(path, want string) {
			t.Helper()
			w := httptest.NewRecorder()
			h.ServeHTTP(w, httptest.NewRequest(http.MethodGet, path, nil))
			if !strings.Contains(w.Body.String(), want) {
				t.Errorf("GET %s = %s, want it to contain %s", path, w.Body, want)
			}
		}
		if err := m.Set(t.Context(), "k", "v"); err != nil {
			t.Fatal(err)
		}
		c.Agree()
		check("/status", `"waiting_for":[]`)
		c.Partition([]string{"c"})
		if err := m.Delete(t.Context(), "k"); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Minute) // virtual time
		check("/status", `"waiting_for":["c"]`)
		check("/nodes", `"WaitingFor":["c"]`)
	})
}

func TestClusterName(t *testing.T) {
	t.Parallel()
	n, err := gossip.Start(t.Context(), gossip.Config{Name: "a", Cluster: "staging", Bind: "127.0.0.1:0"})
	if err != nil {
		t.Fatal(err)
	}
	defer n.Close()
	if got := getJSON[struct{ Cluster string }](t, n, "/nodes").Cluster; got != "staging" {
		t.Errorf("GET /nodes names the cluster %q, want staging", got)
	}
}

func TestFailedReloads(t *testing.T) {
	t.Parallel()
	reload := map[string]func() error{"rules": func() error { return errors.New("bad line") }}
	n, err := gossip.Start(t.Context(), gossip.Config{Name: "a", Bind: "127.0.0.1:0", Reload: reload})
	if err != nil {
		t.Fatal(err)
	}
	defer n.Close()
	if err := n.Reload(t.Context()); err == nil {
		t.Fatal("Reload succeeded, want an error")
	}
	for path, want := range map[string]string{
		"/status": `"failed_reloads":["rules: bad line"]`,
		"/nodes":  `"FailedReloads":[{"Source":"rules","Cause":"bad line"}]`,
	} {
		w := httptest.NewRecorder()
		debug.Handler(n).ServeHTTP(w, httptest.NewRequest(http.MethodGet, path, nil))
		if !strings.Contains(w.Body.String(), want) {
			t.Errorf("GET %s = %s, want it to contain %s", path, w.Body, want)
		}
	}
}

func ExampleHandler() {
	ctx := context.Background()
	node, err := gossip.Start(ctx, gossip.Config{Name: "amy", Bind: "127.0.0.1:0"})
	if err != nil {
		log.Fatal(err)
	}
	defer node.Close()
	var settings model.Map[string]
	if err := node.Attach("settings", &settings); err != nil {
		log.Fatal(err)
	}
	if err := settings.Set(ctx, "theme", "dark"); err != nil {
		log.Fatal(err)
	}

	mux := http.NewServeMux()
	mux.Handle("/debug/gossip/", http.StripPrefix("/debug/gossip", debug.Handler(node)))

	w := httptest.NewRecorder() // a real program would call http.ListenAndServe
	mux.ServeHTTP(w, httptest.NewRequest(http.MethodGet, "/debug/gossip/spaces/settings", nil))
	fmt.Print(w.Body)
	// Output: {"type":"map","entries":[{"name":"theme","value":"dark"}],"more":false}
}

// Without a majority, the page tells the missing nodes from the healthy ones by the wording of their reasons.
func TestWaitingForWithoutMajority(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := gossiptest.Start(t, "a", "b", "x", "y", "z")
		var m model.Map[string]
		if err := c.Node("a").Attach("s", &m); err != nil {
			t.Fatal(err)
		}
		if err := m.Set(t.Context(), "k", "v"); err != nil {
			t.Fatal(err)
		}
		c.Agree()
		c.Partition([]string{"x", "y", "z"})
		if err := m.Delete(t.Context(), "k"); err != nil {
			t.Fatal(err)
		}
		time.Sleep(20 * time.Minute) // virtual time
		w := httptest.NewRecorder()
		debug.Handler(c.Node("a")).ServeHTTP(w, httptest.NewRequest(http.MethodGet, "/nodes", nil))
		for _, want := range []string{`"MajorityLost":true`, `"x is unreachable, and counts toward the majority`} {
			if !strings.Contains(w.Body.String(), want) {
				t.Errorf("GET /nodes = %s, want it to contain %s", w.Body, want)
			}
		}
	})
}

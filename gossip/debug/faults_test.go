package debug_test

import (
	"encoding/json"
	"errors"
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

// These tests check that the reports behind the page's alarms begin and end with their faults.

// getJSON returns the response of n's handler to a GET request.
func getJSON[T any](t *testing.T, n *gossip.Node, path string) (v T) {
	t.Helper()
	w := httptest.NewRecorder()
	debug.Handler(n).ServeHTTP(w, httptest.NewRequest(http.MethodGet, path, nil))
	if err := json.Unmarshal(w.Body.Bytes(), &v); err != nil || w.Code != http.StatusOK {
		t.Fatalf("GET %s = %d %s: %v", path, w.Code, w.Body, err)
	}
	return v
}

func views(t *testing.T, n *gossip.Node) []gossip.View {
	t.Helper()
	return getJSON[struct{ Nodes []gossip.View }](t, n, "/nodes").Nodes
}

func TestFullSpace(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		n := gossiptest.Start(t, "a").Node("a")
		var m model.Map[string]
		if err := n.AttachWith("s", &m, gossip.SpaceConfig{MaxKeys: 3, MaxBytes: 1000}); err != nil {
			t.Fatal(err)
		}
		for _, step := range []struct {
			key      string
			size     int // 0 deletes the key
			rejected bool
			full     bool
		}{
			{"a", 2000, true, false}, // too large for any state of the space
			{"a", 600, false, false},
			{"b", 600, true, true},
			{"a", 0, false, false},
			{"a", 600, false, false},
			{"b", 600, true, true},
			{"b", 1, false, false},
			{"c", 1, false, true},
			{"d", 1, true, true},
			{"c", 0, false, false},
		} {
			var err error
			if step.size == 0 {
				err = m.Delete(t.Context(), step.key)
			} else {
				err = m.Set(t.Context(), step.key, strings.Repeat("x", step.size))
			}
			if errors.Is(err, gossip.ErrQuota) != step.rejected {
				t.Fatalf("%+v: the write returned %v", step, err)
			}
			if got := views(t, n)[0].Spaces[0].Full; got != step.full {
				t.Errorf("%+v: Full = %v", step, got)
			}
			e := getJSON[debug.Explanation](t, n, "/explain?space=s&key=other")
			if (e.Cause == string(gossip.CauseFull)) != step.full {
				t.Errorf("%+v: explanation = %+v", step, e)
			}
		}
	})
}

// A retirement covers one incarnation, so a member that returns and fails again is not retired.
func TestRetiredMember(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := gossiptest.Start(t, "a", "b", "c")
		check := func(retired bool) {
			t.Helper()
			time.Sleep(time.Minute) // virtual time
			for _, name := range []string{"a", "b"} {
				if v := views(t, c.Node(name))[2]; v.State != "failed" || v.Retired != retired {
					t.Errorf("%s sees c as %s with Retired = %v, want failed and %v", name, v.State, v.Retired, retired)
				}
			}
		}
		for range 2 {
			time.Sleep(time.Minute)
			c.Partition([]string{"c"})
			check(false)
			if err := c.Node("a").Retire(t.Context(), "c"); err != nil {
				t.Fatal(err)
			}
			check(true)
			c.Heal()
		}
	})
}

// Both ends of a join with the wrong key report it.
func TestFailedJoin(t *testing.T) {
	t.Parallel()
	start := func(name string, join ...string) *gossip.Node {
		n, err := gossip.Start(t.Context(), gossip.Config{Name: name, Bind: "127.0.0.1:0", Join: join, Key: []byte(strings.Repeat(name, 16))})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = n.Close() })
		return n
	}
	a := start("a")
	seed := a.Status().Addr
	b := start("b", seed)
	gossiptest.Eventually(t, "b explains that it failed to join", func() bool {
		e := getJSON[debug.Explanation](t, b, "/explain?space=s&key=k")
		if e.Cause != string(gossip.CauseAway) {
			t.Fatalf("explanation = %+v, want the cause away", e)
		}
		return strings.Contains(e.Text, "failed to join its cluster ("+seed)
	})
	gossiptest.Eventually(t, "a reports the rejected messages", func() bool { return views(t, a)[0].RecentStrangers > 0 })
}

//go:build long

package docs

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/gossiptest"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

func must(t *testing.T, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

func TestOldSnapshotDoesNotReplaceNewerEntry(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, c := t.Context(), gossiptest.Start(t, "a", "b")
		var a, b, restarted model.Register[Entry]
		must(t, c.Node("a").Attach("s", &a), c.Node("b").Attach("s", &b))
		old, ended := Entry{1, "active"}, Entry{2, ""}
		check := func(x, y *model.Register[Entry]) {
			t.Helper()
			c.Agree()
			if x, y := lookUp(x, "k"), lookUp(y, "k"); x != ended || y != ended {
				t.Errorf("the nodes read %v and %v, want %v", x, y, ended)
			}
		}
		c.Partition([]string{"a"}, []string{"b"})
		must(t, publish(ctx, &a, "k", ended))
		time.Sleep(time.Second)
		must(t, publish(ctx, &b, "k", old))
		c.Heal()
		check(&a, &b)
		must(t, c.Node("a").Close(), c.Join("a").Attach("s", &restarted), publish(ctx, &restarted, "k", old))
		check(&restarted, &b)
	})
}

// The first copy is cut off, so its Confirm must fail. It must not undo the writes after the second.
func TestSwitchingOverSurvivesFailedCopy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, c := t.Context(), gossiptest.Start(t, "a", "b")
		var a, b model.Map[int]
		must(t, c.Node("a").Attach("s", &a), c.Node("b").Attach("s", &b))
		copyState := func() error {
			ctx, cancel := context.WithTimeout(ctx, 15*time.Minute) // longer than RemoveAfter
			defer cancel()
			must(t, a.Set(ctx, "kept", 1), a.Set(ctx, "changed", 1), a.SetTTL(ctx, "deleted", 1, time.Hour))
			return c.Node("a").Confirm(ctx, 2)
		}
		c.Partition([]string{"a"}, []string{"b"})
		if copyState() == nil {
			t.Fatal("the copy was confirmed during a partition")
		}
		c.Heal()
		must(t, copyState(), b.Set(ctx, "changed", 2), b.Delete(ctx, "deleted"))
		c.Agree()
		if got, want := maps.Collect(a.All()), map[string]int{"kept": 1, "changed": 2}; !maps.Equal(got, want) {
			t.Errorf("got %v, want %v", got, want)
		}
	})
}

func TestForwarderUnderFaults(t *testing.T) {
	for _, tc := range []struct {
		fault  string // of the first owner
		status int
		body   string
		broken bool
	}{
		{"none", 200, "first", false},
		{"redirect", 302, "", false},
		{"crash", 200, "second", false},
		{"hang", 200, "second", false},
		{"partition", 503, "no owner is available\n", false},
		{"crash in body", 200, "half", true},
	} {
		synctest.Test(t, func(t *testing.T) {
			c := gossiptest.StartWith(t, func(string) gossip.Config {
				return gossip.Config{Tags: map[string]string{"role": "cache"}}
			}, "front", "web#1", "web#2")
			serve := func(name string, h http.HandlerFunc) {
				listener, err := c.Node(name).Listen("cache")
				must(t, err)
				server := &http.Server{Handler: h}
				go func() { _ = server.Serve(listener) }()
				t.Cleanup(func() { _ = server.Close() })
			}
			must(t, c.Node("web#1").SetReady(t.Context(), true), c.Node("web#2").SetReady(t.Context(), true))
			c.Agree()
			front := c.Node("front")
			owners := front.ReadyOwners("/key", 2, nil)
			serve("front", forwarder(front).ServeHTTP)
			serve(owners[1].Name, func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, "second") })
			serve(owners[0].Name, func(w http.ResponseWriter, r *http.Request) {
				switch tc.fault {
				case "none":
					_, _ = io.WriteString(w, "first")
				case "redirect":
					w.Header().Set("Location", "/elsewhere")
					w.WriteHeader(http.StatusFound)
				case "hang":
					<-r.Context().Done()
				case "partition":
					c.Partition([]string{"front"}, []string{"web#1", "web#2"})
				case "crash in body":
					_, _ = io.WriteString(w, "half")
					_ = http.NewResponseController(w).Flush()
					synctest.Wait()
					fallthrough
				case "crash":
					c.Network.Crash(owners[0].Name)
				}
			})

			client := http.Transport{DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
				return front.Dial(ctx, "front", "cache")
			}}
			req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://front/key", nil)
			must(t, err)
			resp, err := client.RoundTrip(req)
			must(t, err)
			defer resp.Body.Close()
			if body, err := io.ReadAll(resp.Body); resp.StatusCode != tc.status || string(body) != tc.body || (err != nil) != tc.broken {
				t.Errorf("got status %d, body %q, error %v; want %+v", resp.StatusCode, body, err, tc)
			}
		})
	}
}

// A failed backup keeps the previous one, and recovering one key keeps the changes to the others.
func TestRecoveryKeepsOtherWrites(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, c, path := t.Context(), gossiptest.Start(t, "a", "b"), filepath.Join(t.TempDir(), "backup")
		var flags model.Map[bool]
		must(t, c.Node("a").Attach("flags", &flags), flags.Set(ctx, "lost", true), flags.Set(ctx, "changed", true))
		c.Agree()
		b := c.Node("b")
		must(t, backUp(ctx, b, path), b.Close())
		if backUp(ctx, b, path) == nil {
			t.Fatal("a closed node wrote a backup")
		}
		f, err := os.Open(path)
		must(t, err)
		defer f.Close()
		must(t, flags.Delete(ctx, "lost"), flags.Set(ctx, "changed", false), recoverFlags(ctx, f, &flags, "lost"))
		if got, want := maps.Collect(flags.All()), map[string]bool{"lost": true, "changed": false}; !maps.Equal(got, want) {
			t.Errorf("got %v, want %v", got, want)
		}
	})
}

// Each day, a pod with a new name replaces the last one.
func TestDailyCountersStayBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx := t.Context()
		var backup bytes.Buffer // carries the state overnight, which is faster than simulating an idle day
		for i := range 20 {
			cfg := gossip.Config{Name: fmt.Sprint("pod-", i), Dir: t.TempDir(), Sync: gossip.SyncNever}
			if i > 0 {
				must(t, gossip.Restore(ctx, cfg, &backup))
			}
			node := gossiptest.Start(t).JoinWith(cfg)
			if i > 0 {
				must(t, node.Retire(ctx, fmt.Sprint("pod-", i-1)))
			}
			var visits model.Counter
			must(t, node.Attach("visits", &visits))
			must(t, countVisit(ctx, &visits, "/"))
			time.Sleep(time.Minute)
			if got, want := weeklyVisits(&visits, "/"), int64(min(i+1, 7)); got != want {
				t.Fatalf("day %d: got %d visits, want %d", i, got, want)
			}
			if got, want := node.Status().Spaces[0].Updates, min(i+1, 8); got != want {
				t.Fatalf("day %d: got %d totals, want %d", i, got, want)
			}
			must(t, node.Backup(ctx, &backup))
			must(t, node.Close())
			time.Sleep(day)
		}
	})
}

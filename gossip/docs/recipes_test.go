//go:build long

package docs

import (
	"cmp"
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httputil"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// The rest of this file has the manual's recipes, so that other tests can run them. The manual
// shows those listed here, and links to the others.
func TestRecipesMatchManual(t *testing.T) {
	source, err := os.ReadFile("recipes_test.go")
	must(t, err)
	squeeze := func(s string) string { return strings.Join(strings.Fields(s), " ") }
	pages := readPages(t)
	for start, name := range map[string]string{
		"type Entry": "memberlist.md", "calls :=": "services.md", "isCache :=": "services.md",
		"func backUp": "persistence.md", "const day": "data-types.md",
		"func resetExpiring": "data-types.md",
	} {
		if !slices.ContainsFunc(pages[guideDir+"/"+name].samples, func(s sample) bool {
			return strings.HasPrefix(s.code, start) && strings.Contains(squeeze(string(source)), squeeze(s.code))
		}) {
			t.Errorf("%s: the sample that starts with %q differs from its copy in recipes_test.go", name, start)
		}
	}
}

type Entry struct {
	Version int64
	Data    string // empty once the entry has ended
}

func byVersion(a, b Entry) int {
	return cmp.Or(cmp.Compare(a.Version, b.Version), cmp.Compare(a.Data, b.Data))
}

func publish(ctx context.Context, entries *model.Register[Entry], key string, e Entry) error {
	return entries.UpdateTTL(ctx, key, 24*time.Hour, func(known []Entry) Entry {
		return slices.MaxFunc(append(known, e), byVersion)
	})
}

func lookUp(entries *model.Register[Entry], key string) (newest Entry) {
	for _, s := range entries.Values(key) {
		if byVersion(s.Value, newest) > 0 {
			newest = s.Value
		}
	}
	return newest
}

func forwarder(node *gossip.Node) http.Handler {
	calls := &http.Transport{
		MaxIdleConnsPerHost: 32,
		IdleConnTimeout:     30 * time.Second, // idle calls count toward the owner's MaxCalls
		DialContext: func(ctx context.Context, _, addr string) (net.Conn, error) {
			member, err := hex.DecodeString(strings.TrimSuffix(addr, ":80"))
			if err != nil {
				return nil, err
			}
			return node.Dial(ctx, string(member), "cache")
		},
	}
	isCache := func(m gossip.Member) bool { return m.Tags["role"] == "cache" }
	forward := func(w http.ResponseWriter, r *http.Request) {
		for _, owner := range node.ReadyOwners(r.URL.Path, 3, isCache) {
			answered := true
			proxy := httputil.ReverseProxy{
				Transport: calls,
				Rewrite: func(p *httputil.ProxyRequest) {
					// A node's name need not be a valid host name.
					p.Out.URL.Scheme, p.Out.URL.Host = "http", hex.EncodeToString([]byte(owner.Name))
					p.Out.Body, p.Out.ContentLength = nil, 0
				},
				ErrorHandler: func(http.ResponseWriter, *http.Request, error) { answered = false },
			}
			attempt, cancel := context.WithTimeout(r.Context(), 10*time.Second)
			defer cancel()
			if proxy.ServeHTTP(w, r.WithContext(attempt)); answered {
				return
			}
		}
		http.Error(w, "no owner is available", http.StatusServiceUnavailable)
	}
	mux := http.NewServeMux()
	mux.HandleFunc("GET /", forward)
	return mux
}

func backUp(ctx context.Context, node *gossip.Node, path string) error {
	f, err := os.OpenFile(path+".new", os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return err
	}
	if err := errors.Join(node.Backup(ctx, f), f.Sync(), f.Close()); err != nil {
		return err
	}
	return os.Rename(f.Name(), path)
}

// recoverFlags copies the named flags from a backup into the running cluster.
func recoverFlags(ctx context.Context, backup io.Reader, live *model.Map[bool], names ...string) error {
	old, err := gossip.OpenBackup(ctx, backup)
	if err != nil {
		return err
	}
	defer old.Close()
	var flags model.Map[bool]
	if err := old.Attach("flags", &flags); err != nil {
		return err
	}
	for _, name := range names {
		on, ok := flags.Get(name)
		if !ok {
			return fmt.Errorf("the backup has no flag %q", name)
		}
		if err := live.Set(ctx, name, on); err != nil {
			return err
		}
	}
	return nil
}

const day = 24 * time.Hour

func dailyName(page string, t time.Time) string {
	return t.UTC().Format(time.DateOnly) + " " + page
}

func countVisit(ctx context.Context, visits *model.Counter, page string) error {
	return visits.AddTTL(ctx, dailyName(page, time.Now()), 1, 8*day) // outlasts the days that are read
}

func weeklyVisits(visits *model.Counter, page string) (sum int64) {
	now := time.Now()
	for age := time.Duration(0); age < 7*day; age += day {
		sum += visits.Value(dailyName(page, now.Add(-age)))
	}
	return sum
}

// readServer reads a record that is split over two keys. A record that lacks one counts as deleted.
func readServer(parts *model.Map[string], name string) (addr, load string, ok bool) {
	found := parts.GetAll(name+"/addr", name+"/load")
	return found[name+"/addr"], found[name+"/load"], len(found) == 2
}

// reportLoad updates one part of a record, and restores the other part if it is missing.
func reportLoad(ctx context.Context, parts *model.Map[string], name, addr, load string) error {
	return parts.Edit(ctx, func(e *model.MapEdit[string]) error {
		if old, ok := e.Get(name + "/addr"); !ok || old != addr {
			if err := e.Set(name+"/addr", addr); err != nil {
				return err
			}
		}
		return e.Set(name+"/load", load)
	})
}

// startWatch calls handle for each change of m that happens after startWatch has returned.
func startWatch(ctx context.Context, m *model.Map[string], handle func(model.MapChange[string])) error {
	began, ended := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(ended)
		hasBegun := false
		for c := range m.Watch(ctx, model.WatchConfig{State: true, StateEnd: true}) {
			if c.StateEnd {
				hasBegun = true
				close(began)
			} else if hasBegun {
				handle(c)
			}
		}
	}()

	select {
	case <-began:
		return nil // handle will see every key that changes from now on
	case <-ended:
		return errors.New("the watch has ended")
	}
}

func resetExpiring(ctx context.Context, c *model.Counter, name string, ttl time.Duration) error {
	return c.AddTTL(ctx, name, -c.Value(name), ttl)
}

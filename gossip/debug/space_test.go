package debug_test

import (
	"errors"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/debug"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/gossiptest"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/testhook"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

func TestBinaryValuesAndTTLs(t *testing.T) {
	t.Parallel()
	node, ctx := gossiptest.Start(t, "a").Node("a"), t.Context()
	var (
		raw  model.Map[[]byte]
		text model.Map[string]
	)
	if err := errors.Join(
		node.Attach("raw", &raw), node.Attach("text", &text),
		raw.Set(ctx, "binary", []byte("\x00\x01\xff")), raw.Set(ctx, "lookalike", []byte("AAH/")),
		text.Set(ctx, "binary", "\x00\x01\xff"), text.Set(ctx, "k\xff", "v"), text.SetTTL(ctx, "ttl", "v", time.Hour),
	); err != nil {
		t.Fatal(err)
	}
	_, expires, _ := text.GetWithExpiry("ttl")
	for path, want := range map[string]string{
		"raw":                          `[{"name":"binary","value":"AAH/","encoding":"base64"},{"name":"lookalike","value":"AAH/"}]`,
		"raw?cut=2":                    `{"name":"binary","value":"AA …","encoding":"base64"}`,
		"text?prefix=b":                `[{"name":"binary","value":"AAH/","encoding":"base64"}]`,
		"text?prefix=k":                `"value":"v","name_base64":"a/8="}`,
		"text?prefix=ttl&writers=true": `"expires":"` + expires.UTC().Format("2006-01-02T15:04:05"),
	} {
		w := httptest.NewRecorder()
		debug.Handler(node).ServeHTTP(w, httptest.NewRequest(http.MethodGet, "/spaces/"+path, nil))
		if got := w.Body.String(); !strings.Contains(got, want) {
			t.Errorf("%s: got %s, want %s", path, got, want)
		}
	}
}

func TestWritersOfOtherTypes(t *testing.T) {
	t.Parallel()
	node, ctx := gossiptest.Start(t, "a").Node("a"), t.Context()
	var (
		services model.PresenceMap[string]
		presence model.Presence[string]
		register model.Register[string]
		log      model.Log[string]
	)
	if err := errors.Join(
		node.Attach("services", &services), services.Set(ctx, "web@home", "v"),
		node.Attach("presence", &presence), presence.Set(ctx, "v"),
		node.Attach("register", &register), register.Set(ctx, "k", "v"),
		node.Attach("log", &log), log.Append(ctx, "v"),
	); err != nil {
		t.Fatal(err)
	}
	for _, space := range []string{"services", "presence", "register", "log"} {
		w := httptest.NewRecorder()
		debug.Handler(node).ServeHTTP(w, httptest.NewRequest(http.MethodGet, "/spaces/"+space+"?writers=true", nil))
		if got, want := w.Body.String(), `"writer":"a","time":"2`; !strings.Contains(got, want) {
			t.Errorf("%s: got %s, want %s", space, got, want)
		}
	}
}

// slowClock is a wall clock that is a day behind.
type slowClock struct{}

func (slowClock) Shows(now time.Time) time.Time { return now.Add(-24 * time.Hour) }

// wrappedRegister is a custom model, for which the handler has to scan the updates.
type wrappedRegister struct{ model.Register[string] }

// The value has expired by the machine's clock, but not by the node's time.
func TestWritersFollowNodesTime(t *testing.T) {
	t.Parallel()
	cfg := gossip.Config{Name: "a"}
	testhook.SetClock(&cfg, slowClock{})
	node := gossiptest.Start(t).JoinWith(cfg)
	var register wrappedRegister
	if err := node.Attach("register", &register); err != nil {
		t.Fatal(err)
	}
	if err := register.SetTTL(t.Context(), "k", "v", time.Hour); err != nil {
		t.Fatal(err)
	}

	w := httptest.NewRecorder()
	debug.Handler(node).ServeHTTP(w, httptest.NewRequest(http.MethodGet, "/spaces/register?writers=true", nil))
	if got, want := w.Body.String(), `"writer":"a"`; !strings.Contains(got, want) {
		t.Errorf("got %s, want %s", got, want)
	}
}

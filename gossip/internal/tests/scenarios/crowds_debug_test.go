//go:build long || race

package scenarios

import (
	"fmt"
	"iter"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/debug"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/gossiptest"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/original"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

func debugGet(page http.Handler, path string) string {
	w := httptest.NewRecorder()
	page.ServeHTTP(w, httptest.NewRequest(http.MethodGet, path, nil))
	return w.Body.String()
}

func debugWant(page http.Handler, path, want string) error {
	if got := debugGet(page, path); !strings.Contains(got, want) {
		return fmt.Errorf("GET %s: got %.300s, want %s", path, got, want)
	}
	return nil
}

// debugSecrets hides its values from the page.
type debugSecrets struct{ model.Map[string] }

func (m *debugSecrets) List() iter.Seq2[string, any] {
	return func(yield func(string, any) bool) { yield("key", "hidden") }
}

// debugDoc does the same for a type that is embedded as a pointer.
type debugDoc struct{ *original.Doc }

func (debugDoc) List() iter.Seq2[string, any] { return new(debugSecrets).List() }

func TestDebugPageUsesOverriddenList(t *testing.T) {
	n := gossiptest.Start(t, "a").Node("a")
	secrets := new(debugSecrets)
	doc := debugDoc{new(original.Doc)}
	must(t, n.Attach("map", secrets), secrets.Set(t.Context(), "key", "secret"))
	must(t, n.Attach("doc", doc), doc.Set(t.Context(), "key", original.Row{"v": "secret"}))

	for _, path := range []string{"map", "map?prefix=k", "doc", "doc?prefix=k"} {
		must(t, debugWant(debug.Handler(n), "/spaces/"+path, `[{"name":"key","value":"hidden"}]`))
	}
}

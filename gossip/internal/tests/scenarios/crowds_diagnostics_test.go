//go:build long || race

package scenarios

import (
	"context"
	"iter"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/debug"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/gossiptest"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/original"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/memnet"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// A caller that has time for one round trip gets its answer, although others ask or give up first.
func TestSharedViewsTakeOneRoundTrip(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		const delay = 150 * time.Millisecond
		c := gossiptest.Start(t, "a", "b")
		c.Network.SetFaults(memnet.Faults{MinDelay: delay, MaxDelay: delay})
		ask := func(timeout time.Duration) string {
			ctx, cancel := context.WithTimeout(t.Context(), timeout)
			defer cancel()
			return c.Node("b").Views(ctx)[0].Error
		}

		var wg sync.WaitGroup
		for i := range 5 {
			wg.Go(func() { ask(delay) })
			time.Sleep(time.Millisecond)
			wg.Go(func() {
				if text := ask(2*delay + delay/3); text != "" {
					t.Errorf("caller %d got the error %q, want a view", i, text)
				}
			})
			time.Sleep(7 * time.Millisecond)
		}
		wg.Wait()
	})
}

// A node that joins during the short wait for an unknown name gets the full time to answer.
func TestExplainJoiningNode(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := gossiptest.Start(t, "a")
		a := c.Node("a")
		var wg sync.WaitGroup
		wg.Go(func() {
			e, err := a.Explain(t.Context(), "map", "key", "b")
			if err != nil || e.Cause != gossip.CauseUnwritten {
				t.Errorf("got %q and %v, want an unwritten key", e, err)
			}
		})

		time.Sleep(time.Millisecond)
		c.Join("b")
		c.Network.SetFaults(memnet.Faults{MinDelay: 300 * time.Millisecond, MaxDelay: 300 * time.Millisecond})
		wg.Wait()
	})
}

// These models forward to a Handle, and embed a further data type that they have not allocated.
type (
	withNilMap struct {
		model.Handle
		optionalMap
	}
	withNilDoc struct {
		model.Handle
		*optionalDoc
	}
	optionalMap struct{ *model.Map[int] }
	optionalDoc struct{ original.Doc }
)

func (withNilMap) Type() string { return "custom" }
func (withNilDoc) Type() string { return "custom" }

func (withNilMap) List() iter.Seq2[string, any] { return listOne }
func (withNilDoc) List() iter.Seq2[string, any] { return listOne }

func listOne(yield func(string, any) bool) { yield("key", "listed") }

func TestDebugPageWithEmbeddedNil(t *testing.T) {
	n := gossiptest.Start(t, "a").Node("a")
	fixture.Must(t, n.Attach("map", &withNilMap{Handle: new(model.Counter)}))
	fixture.Must(t, n.Attach("doc", &withNilDoc{Handle: new(model.Counter)}))

	for _, path := range []string{"/spaces/map", "/spaces/doc"} {
		w := httptest.NewRecorder()
		debug.Handler(n).ServeHTTP(w, httptest.NewRequest(http.MethodGet, path, nil))
		if got := w.Body.String(); !strings.Contains(got, `"listed"`) {
			t.Errorf("GET %s: got %s, want the result of List", path, got)
		}
	}
}

//go:build long || race

package original_test

import (
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/testutil"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/original"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
	"github.com/insecure-scuttlebutt/scuttlebutt/model/modeltest"
)

var cases = flag.Int("cases", 50, "number of histories on which to check the laws of each model")

// drafts returns a generator of updates as peers send them. It uses few timestamps and sources, so
// that updates collide. The changes may be invalid.
func drafts[M any](changes ...string) func(*rand.Rand, M) []model.Draft {
	return func(rng *rand.Rand, _ M) []model.Draft {
		change := changes[rng.IntN(len(changes))]
		return []model.Draft{{Value: fmt.Appendf(nil, `[%s,%d.5,"%c"]`, change, rng.IntN(4), 'a'+rng.IntN(3))}}
	}
}

func TestMapLaws(t *testing.T) {
	testutil.SkipIfShort(t)
	t.Parallel()
	modeltest.Check(t, modeltest.Config[*original.Map[any]]{
		New:    func() *original.Map[any] { return new(original.Map[any]) },
		Drafts: drafts[*original.Map[any]](`["x",1]`, `["x",2]`, `["x",null]`, `["y",3]`, `["__proto__",3]`, `null`),
		Value:  func(m *original.Map[any]) any { return maps.Collect(m.All()) },
		Cases:  *cases,
	})
}

func TestDocLaws(t *testing.T) {
	testutil.SkipIfShort(t)
	t.Parallel()
	modeltest.Check(t, modeltest.Config[*original.Doc]{
		New:    func() *original.Doc { return new(original.Doc) },
		Drafts: drafts[*original.Doc](`["r",{"a":1}]`, `["r",{"b":2}]`, `["r",{"a":3,"b":4}]`, `["r",{"b":5,"c":6}]`, `["r",null]`, `["s",{"a":1}]`, `["r",{}]`),
		Value:  func(m *original.Doc) any { return maps.Collect(m.All()) },
		Cases:  *cases,
	})
}

func TestEventsLaws(t *testing.T) {
	testutil.SkipIfShort(t)
	t.Parallel()
	modeltest.Check(t, modeltest.Config[*original.Events]{
		New:    func() *original.Events { return new(original.Events) },
		Drafts: drafts[*original.Events](`["hello",1]`, `["bye"]`),
		Value:  func(m *original.Events) any { return slices.Collect(m.All()) },
		Cases:  *cases,
	})
}

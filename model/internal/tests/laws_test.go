// Package tests tests the data types of package model through their public API.
package tests

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/model"
	"github.com/insecure-scuttlebutt/scuttlebutt/model/modeltest"
)

// By default, the law tests run few histories. To run more or different ones:
//
//	go test ./model/internal/tests -run Laws -cases 10000 -seed 42
var (
	lawCases = flag.Int("cases", 50, "histories per test of the laws")
	lawSeed  = flag.Uint64("seed", 0, "seed of the first history of a test of the laws")
)

// must fails the test if any of errs is not nil.
func must(t *testing.T, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

// Besides the laws, this checks that a node reads its own writes.
func TestMapKeepsTheLaws(t *testing.T) {
	t.Parallel()
	keys := []string{"", "a", "b"}
	modeltest.Check(t, modeltest.Config[*model.Map[string]]{
		New: func() *model.Map[string] { return new(model.Map[string]) },
		Write: func(rng *rand.Rand, m *model.Map[string]) error {
			ctx, key := context.Background(), keys[rng.IntN(len(keys))]
			if rng.IntN(3) == 0 {
				if err := m.Delete(ctx, key); err != nil {
					return err
				}
				if v, ok := m.Get(key); ok {
					return fmt.Errorf("%q is %q after Delete", key, v)
				}
				return nil
			}
			want := fmt.Sprint("v", rng.IntN(100))
			var err error
			if rng.IntN(3) == 0 {
				err = m.SetTTL(ctx, key, want, time.Duration(1+rng.IntN(3))*time.Millisecond)
			} else {
				err = m.Set(ctx, key, want)
			}
			if err != nil {
				return err
			}
			if v, ok := m.Get(key); !ok || v != want {
				return fmt.Errorf("%q is %q, %t after Set to %q", key, v, ok, want)
			}
			return nil
		},
		Value: func(m *model.Map[string]) any {
			return []any{m.Len(), maps.Collect(m.All())}
		},
		Cases: *lawCases, Seed: *lawSeed,
	})
}

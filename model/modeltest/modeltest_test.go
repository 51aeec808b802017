//go:build long

package modeltest_test

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"runtime/debug"
	"strings"
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/model"
	"github.com/insecure-scuttlebutt/scuttlebutt/model/modeltest"
)

// The tests allocate a lot and keep little. With the default GOGC, garbage collection takes a third
// of their time.
func TestMain(m *testing.M) {
	debug.SetGCPercent(400)
	os.Exit(m.Run())
}

// recorder is a testing.TB that records errors.
type recorder struct {
	testing.TB
	errors []string
}

func (r *recorder) Helper()                           {}
func (r *recorder) Name() string                      { return "TestCart/of+amy" }
func (r *recorder) Error(args ...any)                 { r.errors = append(r.errors, fmt.Sprint(args...)) }
func (r *recorder) Errorf(format string, args ...any) { r.Error(fmt.Sprintf(format, args...)) }

func TestCheckReports(t *testing.T) {
	t.Parallel()
	var r recorder
	right := keyedConfig(newRegister)
	right.Cases = 1
	modeltest.Check(&r, right)
	if len(r.errors) > 0 {
		t.Errorf("Check of a correct model reports %q, want nothing", r.errors)
	}
	modeltest.Check(&r, keyedConfig(func() *arrivalOrder { return new(arrivalOrder) }))
	if want := `replay: go test -run '^TestCart$/^of\+amy$/^seed=0$'`; len(r.errors) != 1 || !strings.HasSuffix(r.errors[0], want) {
		t.Errorf("got %q, want one report that ends with %q", r.errors, want)
	}
	r.errors = nil
	modeltest.Check(&r, modeltest.Config[*register]{})
	if len(r.errors) != 1 || !strings.Contains(r.errors[0], "Config.New") {
		t.Errorf("got %q, want one error that names Config.New", r.errors)
	}
}

// Check reports a panic with its history, and then repeats it to get a stack trace.
func TestCheckPanics(t *testing.T) {
	t.Parallel()
	var r recorder
	defer func() {
		p := recover()
		if p == nil || len(r.errors) != 1 || !strings.Contains(r.errors[0], fmt.Sprint(p)) {
			t.Errorf("got panic %v and reports %q, want one report that contains the panic", p, r.errors)
		}
	}()
	modeltest.Check(&r, treeConfig(false))
}

// A failure's seed replays that history alone, with the same report.
func TestSeedReplays(t *testing.T) {
	t.Parallel()
	cfg := keyedConfig(func() *sameNode { return &sameNode{ties{*newRegister()}} })
	var first, again *modeltest.Failure
	if !errors.As(modeltest.Run(cfg), &first) || first.Seed == 0 {
		t.Fatalf("got %v, want a failure after some cases", first)
	}
	cfg.Seed, cfg.Cases = first.Seed, 1
	if !errors.As(modeltest.Run(cfg), &again) || again.Error() != first.Error() {
		t.Errorf("first:\n%v\nagain:\n%v", first, again)
	}
}

func TestValidate(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		field  string
		change func(*modeltest.Config[*register])
	}{
		{"Config.New", func(c *modeltest.Config[*register]) { c.New = nil }},
		{"Config.Write", func(c *modeltest.Config[*register]) { c.Drafts = nil }},
		{"Config.Drafts", func(c *modeltest.Config[*register]) {
			c.Write = func(*rand.Rand, *register) error { return nil }
		}},
		{"Config.Value", func(c *modeltest.Config[*register]) { c.Value = nil }},
		{"Config.Cases", func(c *modeltest.Config[*register]) { c.Cases = -1 }},
		{"Config.Writes", func(c *modeltest.Config[*register]) { c.Writes = -1 }},
		{"Config.Replicas", func(c *modeltest.Config[*register]) { c.Replicas = 9 }},
	} {
		cfg := keyedConfig(newRegister)
		tt.change(&cfg)
		if err := cfg.Validate(); err == nil || !strings.Contains(err.Error(), tt.field) {
			t.Errorf("Validate = %v, want an error that names %s", err, tt.field)
		}
	}
}

// Run rejects a configuration that never writes, because it would test nothing.
func TestNothingWritten(t *testing.T) {
	t.Parallel()
	cfg := keyedConfig(newRegister)
	cfg.Drafts = func(*rand.Rand, *register) []model.Draft { return nil }
	cfg.Cases = 10 // the minimum for this check
	if err := modeltest.Run(cfg); err == nil || !strings.Contains(err.Error(), "nothing was written") {
		t.Errorf("Run = %v, want an error", err)
	}
}

// Writes that exceed the size of a history are skipped, whether they come from Write or Drafts.
func TestFullHistory(t *testing.T) {
	t.Parallel()
	many := func(rng *rand.Rand, _ *handle) []model.Draft {
		drafts := make([]model.Draft, 7)
		for i := range drafts {
			drafts[i] = model.Draft{Key: []byte{byte(i)}, Value: []byte{'a' + byte(rng.IntN(26))}}
		}
		return drafts
	}
	cfg := handleConfig(func(h model.Host, m *handle) error { return m.set(h, "x") })
	cfg.Drafts, cfg.Writes, cfg.Replicas, cfg.Cases = many, 40, 8, 10
	modeltest.Check(t, cfg)
}

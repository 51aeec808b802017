package modeltest

import (
	"cmp"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// Limits of one history, set by the sizes of idSet and replicaIDs.
const (
	maxUpdates  = 64
	maxReplicas = 8
)

// Config describes how to test a model of type M. New, Value, and at least one of Write and Drafts
// are required. The functions are called from a single goroutine, and their behavior must depend
// only on their arguments.
type Config[M model.Model] struct {
	// New returns a new, empty model. A handle must not be attached yet. New is called many times.
	New func() M

	// Write makes a random local write by calling m's methods. It requires M to be a
	// [model.Handle]. It may read m first and may choose to write nothing. It must take all
	// randomness from rng. An error fails the test.
	Write func(rng *rand.Rand, m M) error
	// Drafts returns the drafts of a random local write, based on the writer's model m. An empty
	// result writes nothing. If both Write and Drafts are set, each write uses one of them at
	// random.
	//
	// A history holds at most 64 updates. A write that would exceed the limit is skipped.
	Drafts func(rng *rand.Rand, m M) []model.Draft

	// Value returns everything that a user can read from m, in a form that [reflect.DeepEqual] can
	// compare. The result must not alias m's state or depend on map iteration order.
	Value func(m M) any

	// Written optionally checks that a write is immediately visible to its writer. It is called
	// after each local write with the updates that were issued. An error fails the test.
	Written func(m M, updates []*model.Update) error

	// Cases is the number of random histories to run. The default is 1,000.
	Cases int
	// Seed is the seed of the first history. Each later history uses the next integer. Zero is an
	// ordinary seed.
	Seed uint64
	// Writes is the maximum number of calls to Write or Drafts per history. The default is 10.
	Writes int
	// Replicas is the maximum number of replicas per history, up to 8. The default is 4.
	Replicas int

	// ShortInput also gives the model updates whose keys or values are truncated or empty. The
	// model may treat them in any way, but neither it nor Value may panic. A real node does not
	// recover from such a panic, so one bad update would stop every node that receives it.
	ShortInput bool

	other *otherVersion // set only by RunUpgrade
}

// Validate returns an error that names the first missing or invalid field, or nil if c is valid.
func (c Config[M]) Validate() error {
	switch {
	case c.New == nil:
		return errors.New("modeltest: Config.New is missing")
	case c.Write == nil && c.Drafts == nil:
		return errors.New("modeltest: Config.Write or Config.Drafts is missing")
	case c.Value == nil:
		return errors.New("modeltest: Config.Value is missing")
	case c.Cases < 0:
		return fmt.Errorf("modeltest: Config.Cases is %d, want 0 or more", c.Cases)
	case c.Writes < 0:
		return fmt.Errorf("modeltest: Config.Writes is %d, want 0 or more", c.Writes)
	case c.Replicas < 0 || c.Replicas > maxReplicas:
		return fmt.Errorf("modeltest: Config.Replicas is %d, want 0 to %d", c.Replicas, maxReplicas)
	}
	if _, ok := any(c.New()).(model.Handle); !ok && c.Write != nil {
		return fmt.Errorf("modeltest: Config.Write requires a model.Handle, which %T does not implement; use Config.Drafts", c.New())
	}
	return nil
}

func (c Config[M]) withDefaults() Config[M] {
	c.Cases = cmp.Or(c.Cases, 1000)
	c.Writes = cmp.Or(c.Writes, 10)
	c.Replicas = cmp.Or(c.Replicas, 4)
	return c
}

// Check tests a model against the laws. If one is violated, it fails t with a minimized history and
// a command that replays it. The command passes the seed at the end of the -run flag, where Check
// looks for it.
//
// If the model panics, Check reports the history and then repeats the panic to produce a stack
// trace.
func Check[M model.Model](t testing.TB, cfg Config[M]) {
	t.Helper()
	report(t, Run(cfg.withReplaySeed()))
}

// withReplaySeed limits c to one history if the -run flag names a seed.
func (c Config[M]) withReplaySeed() Config[M] {
	if f := flag.Lookup("test.run"); f != nil {
		if seed, ok := replaySeed(f.Value.String()); ok {
			c.Seed = seed
			c.Cases = 1
		}
	}
	return c
}

// report fails t if err, the result of a run, is not nil.
func report(t testing.TB, err error) {
	t.Helper()
	if err == nil {
		return
	}
	failure, ok := errors.AsType[*Failure](err)
	if !ok {
		t.Error(err)
		return
	}
	t.Errorf("%v\nreplay: go test -run '%s'", err, replayPattern(t.Name(), failure.Seed))
	if failure.rerun != nil {
		failure.rerun() // panics again, for its stack
	}
}

// Run is like [Check], but returns the result instead of failing a test. It returns nil if all laws
// hold, and a *[Failure] if one is violated. It returns another error if cfg is invalid, or if ten
// or more histories ran and none of them wrote anything.
func Run[M model.Model](cfg Config[M]) error {
	if err := cfg.Validate(); err != nil {
		return err
	}
	cfg = cfg.withDefaults()
	issued := 0
	for i := range uint64(cfg.Cases) {
		p := newPlan(cfg.Seed+i, cfg.Replicas, cfg.Writes)
		s, f := runPlan(cfg, p, 1, false)
		if f != nil {
			return explain(cfg, p, f)
		}
		issued += len(s.issued)
	}
	if issued == 0 && cfg.Cases >= 10 {
		return fmt.Errorf("modeltest: nothing was written in %d histories; check that Config.Write or Config.Drafts issues updates", cfg.Cases)
	}
	return nil
}

// explain shrinks the plan p, which failed with f, and returns the failure to report.
func explain[M model.Model](cfg Config[M], p plan, f *Failure) *Failure {
	law := f.Law
	for range 4 {
		if _, again := runPlan(cfg, p, 1, false); again == nil || again.Law != law {
			law = Determinism
		}
	}
	fails := func(p plan, tries int) bool {
		_, f := runPlan(cfg, p, tries, false)
		return f != nil && f.Law == law
	}
	small := p
	if fails(p, shrinkTries) { // a nondeterministic failure may not recur
		small = shrink(p, fails)
	}
	s, final := runPlan(cfg, small, shrinkTries, true)
	if final == nil || final.Law != law {
		small = p
		s, final = runPlan(cfg, p, 1, true)
	}
	if final == nil || final.Law != law {
		f.Law = law
		f.Detail = "the history does not fail the same way on every run; one failure was:\n" + f.Detail
		final = f
	}
	final.Seed = p.seed
	final.History = s.lines
	final.steps = len(p.steps)
	if final.Law == Totality {
		final.rerun = func() { _ = newSim(cfg, small, shrinkTries, false).run() }
	}
	return final
}

var seedPattern = regexp.MustCompile(`/\^?seed=([0-9]+)\$?$`)

// replaySeed extracts the seed from the pattern of a -run flag.
func replaySeed(pattern string) (uint64, bool) {
	m := seedPattern.FindStringSubmatch(pattern)
	if m == nil {
		return 0, false
	}
	seed, err := strconv.ParseUint(m[1], 10, 64)
	return seed, err == nil
}

// replayPattern returns the -run pattern that replays one history of a test.
func replayPattern(test string, seed uint64) string {
	var b strings.Builder
	for part := range strings.SplitSeq(test, "/") {
		b.WriteString("^" + regexp.QuoteMeta(part) + "$/")
	}
	return fmt.Sprintf("%s^seed=%d$", b.String(), seed)
}

//go:build long || race

package network

import (
	"errors"
	"fmt"
	"iter"
	"maps"
	"math/rand/v2"
	"runtime"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/testutil"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// readStress holds a Map on two nodes. Its keys have these prefixes:
//
//	stable/  always has a value, which is overwritten with and without a TTL
//	pair/    two keys that each edit sets to one value
//	churn/   keys that are created, deleted, and collected, or that expire
type readStress struct {
	t             *testing.T
	local, remote model.Map[string]
	stable        atomic.Int64 // the number of stable keys that the local node has
}

// Sixteen threads read while local and remote writers overwrite, add, delete, and expire keys. It is most useful with
// the race detector. It changes GOMAXPROCS, so it is not parallel.
func TestReadStress(t *testing.T) {
	const threads, firstKeys = 16, 1500 // more than a snapshot reads without sorting
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(threads))
	collectQuickly := func(c *gossip.Config) { c.ReportInterval, c.Flow = 20*time.Millisecond, gossip.FlowOff }
	a := fixture.ListenBare(t, "a", collectQuickly)
	b := fixture.ListenBare(t, "b", collectQuickly, fixture.Join(a))
	s := &readStress{t: t}
	fixture.Must(t, errors.Join(a.Attach("stress", &s.local), b.Attach("stress", &s.remote)))
	for range firstKeys {
		s.addStableKey()
	}

	var writers, readers sync.WaitGroup
	var stop atomic.Bool
	for _, m := range []*model.Map[string]{&s.local, &s.remote} {
		writers.Go(func() {
			for round := 0; !stop.Load(); round++ {
				s.write(m, round)
			}
		})
	}
	for range threads - 2 {
		readers.Go(func() {
			for !stop.Load() {
				s.read()
				if owners := a.Owners("key", 1); len(owners) != 1 {
					t.Errorf("Owners = %v, want one member", owners)
				}
			}
		})
	}
	// Collection moves keys within the index, which is when a read could miss one.
	enough := uint64(fixture.Size(200, 2000))
	defer readers.Wait()
	defer writers.Wait()
	defer stop.Store(true)
	testutil.Eventually(t, "keys are collected", func() bool { return t.Failed() || a.Status().Stats.Collected >= enough })
}

func stableKey(i int64) string { return fmt.Sprintf("stable/%07d", i) }

// addStableKey must not be called concurrently.
func (s *readStress) addStableKey() {
	if err := s.local.Set(s.t.Context(), stableKey(s.stable.Load()), "v"); err != nil {
		s.t.Error(err)
	}
	s.stable.Add(1)
}

func (s *readStress) write(m *model.Map[string], round int) {
	ctx, value := s.t.Context(), strconv.Itoa(round)
	churn := fmt.Sprint("churn/", rand.Uint32())
	if m == &s.local && round%8 == 0 {
		s.addStableKey()
	}
	err := errors.Join(
		m.Set(ctx, stableKey(rand.N(s.stable.Load())), value),
		m.SetTTL(ctx, stableKey(rand.N(s.stable.Load())), value, time.Hour),
		m.Set(ctx, churn, value),
		m.Delete(ctx, churn),
		m.SetTTL(ctx, churn+"/short", value, time.Millisecond),
		m.Edit(ctx, func(e *model.MapEdit[string]) error {
			return errors.Join(e.SetTTL("pair/1", value, 0), e.SetTTL("pair/2", value, 0))
		}),
	)
	if err != nil {
		s.t.Error(err)
	}
	runtime.Gosched()
}

func (s *readStress) read() {
	const gets, span = 50, 10
	m, count := &s.local, s.stable.Load()
	for i := range int64(gets) {
		key := stableKey(count - 1 - i) // the newest keys are the ones that move
		if i%2 == 0 {
			key = stableKey(rand.N(count))
		}
		if _, ok := m.Get(key); !ok {
			s.t.Errorf("Get missed %s", key)
		}
		if e, ok, err := m.Lookup(key); !ok || err != nil || e.Replica.Node == "" {
			s.t.Errorf("Lookup(%s) = %v, %v, %v, want a value and its writer", key, e, ok, err)
		}
	}
	if _, ok := m.Get("absent"); ok {
		s.t.Error("Get found a key that was never set")
	}
	first := rand.N(count/span) * span
	prefix := stableKey(first)[:len(stableKey(first))-1]
	s.wantStableKeys("Prefix", m.Prefix(prefix), first, span)
	s.wantStableKeys("From", m.From("stable/", stableKey(first)), first, span)
	if rand.N(50) == 0 {
		s.wantStableKeys("a large Prefix", m.Prefix("stable/"), 0, count)
	}
	for call, pair := range map[string]map[string]string{"Prefix": maps.Collect(m.Prefix("pair/")), "GetAll": m.GetAll("pair/1", "pair/2")} {
		if pair["pair/1"] != pair["pair/2"] {
			s.t.Errorf("%s sees part of an edit: %v", call, pair)
		}
	}
	runtime.Gosched()
}

// wantStableKeys checks that items begins with count consecutive stable keys.
func (s *readStress) wantStableKeys(call string, items iter.Seq2[string, string], first, count int64) {
	next := first
	for key := range items {
		if key != stableKey(next) {
			break
		}
		next++
		if next == first+count {
			return
		}
	}
	s.t.Errorf("%s missed %s", call, stableKey(next))
}

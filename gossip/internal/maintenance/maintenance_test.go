package maintenance

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/core"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/core/coretest"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// tender is a model whose Tend method calls a function.
type tender struct {
	model.Tender
	tend func() error
}

func (m tender) Tend(context.Context) error { return m.tend() }

// A change schedules a pass only while its space is registered, despite the cache of the last lookup.
func TestNotify(t *testing.T) {
	s := New(nil, Config{})
	check := func(space string, want bool) {
		t.Helper()
		for range 2 {
			s.wake = make(chan struct{}, 1)
			s.Notify([]model.Change{{New: &model.Update{Space: space}}})
			if got := len(s.wake) > 0; got != want {
				t.Errorf("a change of %q schedules a pass: got %v, want %v", space, got, want)
			}
		}
	}
	check("a", false)
	s.Add("a", tender{})
	check("a", true)
	check("b", false)
	check("a", true)
	s.Remove("a")
	check("a", false)
}

func TestSchedule(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c, start := coretest.New(t, "a").Core, time.Now()
		s := New(c, Config{
			Delay: time.Second, Retry: 10 * time.Second, Period: time.Minute,
			Log: slog.New(slog.DiscardHandler),
		})
		var passes []time.Duration
		s.Add("a", tender{tend: func() error {
			if passes = append(passes, time.Since(start)); len(passes) == 1 {
				return errors.New("the first pass fails")
			}
			return nil
		}})
		time.AfterFunc(100*time.Second, func() { c.Close(core.ErrClosed) })
		s.Run()
		if want := []time.Duration{time.Second, 12 * time.Second, 73 * time.Second}; !slices.Equal(passes, want) {
			t.Errorf("passes at %v, want %v", passes, want)
		}
	})
}

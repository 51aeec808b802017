package reload

import (
	"errors"
	"log/slog"
	"maps"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/node/core"
)

func TestReload(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		errBad, done := errors.New("bad file"), make(chan struct{})
		var fixed atomic.Bool
		var s Set
		s.Add("stuck", func() error { <-done; return nil })
		s.Add("file", func() error {
			if fixed.Load() {
				return nil
			}
			return errBad
		})
		s.Add("file", func() error { return errors.New("a duplicate source was called") })
		var running sync.WaitGroup
		running.Go(func() { s.Run(slog.New(slog.DiscardHandler), done) })
		check := func(want map[string]error) {
			t.Helper()
			if synctest.Wait(); !maps.Equal(maps.Collect(s.Results()), want) {
				t.Errorf("Results = %v, want %v", maps.Collect(s.Results()), want)
			}
		}

		check(map[string]error{"file": nil, "stuck": nil})
		if err := s.Reload(t.Context(), done); !errors.Is(err, errBad) || !errors.Is(err, errTimeout) {
			t.Errorf("Reload = %v, want the errors of both sources", err)
		}
		check(map[string]error{"file": errBad, "stuck": errTimeout})
		fixed.Store(true)
		time.Sleep(Interval)
		check(map[string]error{"file": nil, "stuck": errTimeout})

		close(done)
		running.Wait()
		if err := s.Reload(t.Context(), done); !errors.Is(err, core.ErrClosed) {
			t.Errorf("Reload = %v after Run has ended, want ErrClosed", err)
		}
	})
}

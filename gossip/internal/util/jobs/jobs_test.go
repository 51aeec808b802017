package jobs

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
)

func TestSchedule(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		var s Set
		var calls []time.Duration
		start := time.Now()
		j := s.Add(func() {
			calls = append(calls, time.Since(start)/time.Second)
			time.Sleep(5 * time.Second)
		})
		at := func(second int) { time.Sleep(time.Duration(second)*time.Second - time.Since(start)) }

		j.RunIn(time.Second) // waits for Start
		at(10)
		s.Start()
		at(20)
		j.RunIn(9 * time.Second)
		j.RunIn(2 * time.Second) // the earliest wins
		j.RunIn(8 * time.Second)
		at(40)
		j.RunIn(0)
		at(41)
		j.RunIn(0) // waits for the call in progress
		at(60)
		j.RunIn(0)
		at(61)
		j.RunIn(0) // canceled by Stop
		s.Stop()
		if got := time.Since(start); got != 65*time.Second {
			t.Errorf("Stop returned at %v, want 1m5s, when the last call ends", got)
		}
		j.RunIn(0)
		at(100)
		synctest.Wait()
		if want := []time.Duration{10, 22, 40, 45, 60}; !slices.Equal(calls, want) {
			t.Errorf("calls at the seconds %d, want %d", calls, want)
		}
	})
}

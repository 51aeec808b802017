//go:build long

package store

import (
	"context"
	"encoding/binary"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

func TestConfirmIncludesQueueing(t *testing.T) {
	o := confirmOptions{nodes: 1, rate: 10, duration: time.Second}
	for perWrite, want := range map[time.Duration][]string{
		50 * time.Millisecond:  {"10", "50.000", "50.000", "50.000", "50.000"},
		200 * time.Millisecond: {"5", "650.000", "1,091.000", "200.000", "200.000"},
		500 * time.Millisecond: {"2", "overloaded", "overloaded", "500.000", "500.000"},
	} {
		synctest.Test(t, func(t *testing.T) {
			r, err := o.measure(t.Context(), func(int, int) error {
				time.Sleep(perWrite)
				return nil
			})
			if err != nil || !slices.Equal(r.cells(), want) {
				t.Errorf("%v per write: got %q, %v; want %q", perWrite, r.cells(), err, want)
			}
		})
	}
}

func TestCrowdCountsEveryWrite(t *testing.T) {
	for _, tt := range []struct {
		arrive int // the writes that arrive, all after 10 ms
		want   []float64
	}{
		{3, []float64{10, 8, 6}},
		{1, []float64{10, 1004, 1002}},
		{0, []float64{1006, 1004, 1002}},
	} {
		synctest.Test(t, func(t *testing.T) {
			s := schedule{began: time.Now(), writes: 3}
			r, err := s.observe(t.Context(), func() int {
				if time.Since(s.began) < 10*time.Millisecond {
					return 0
				}
				return tt.arrive
			})

			missing := s.writes - tt.arrive
			if err != nil || !slices.Equal(r.staleness, tt.want) || r.missing != missing {
				t.Errorf("%d writes arrive: got %v, %d missing, %v; want %v, %d missing", tt.arrive, r.staleness, r.missing, err, tt.want, missing)
			}
		})
	}
}

// A slowBackend takes a second per write, and records the times in the values.
type slowBackend struct{ times []time.Duration }

func (b *slowBackend) put(_ context.Context, _ string, value []byte) error {
	b.times = append(b.times, time.Duration(binary.LittleEndian.Uint64(value)))
	time.Sleep(time.Second)
	return nil
}

func (b *slowBackend) close() error { return nil }

func TestLiveWritesCarryDueTimes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var b slowBackend
		err := writeLive(t.Context(), &b, time.Now(), 3)
		if want := []time.Duration{0, time.Millisecond, 2 * time.Millisecond}; err != nil || !slices.Equal(b.times, want) {
			t.Errorf("times = %v, %v; want %v", b.times, err, want)
		}
	})
}

func TestVerifyLoaded(t *testing.T) {
	get := func(string) ([]byte, bool) { return valueOf(0), true }
	for keys, ok := range map[int]bool{1: true, 2: false} {
		if err := verifyLoaded(get, keys); (err == nil) != ok {
			t.Errorf("%d keys with the first one's value: got %v, want success %t", keys, err, ok)
		}
	}
}

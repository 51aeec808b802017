package monitor

import (
	"bytes"
	"encoding/json"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/node/core/coretest"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/util/jobs"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/util/logqueue"
)

// logged calls f once per virtual second, and returns the second and the message of each line that
// the monitor logs.
func logged(t *testing.T, seconds int, f func(m *Monitor, second int)) (lines []string) {
	bubble.Test(t, func(t *testing.T) {
		var out bytes.Buffer
		log := logqueue.New(slog.New(slog.NewJSONHandler(&out, nil)))
		m, start := New(coretest.New(t, "a").Core, new(jobs.Set), log, "a", time.Second), time.Now()
		for s := range seconds {
			f(m, s)
			time.Sleep(time.Second)
		}
		log.Close()
		for line := range bytes.Lines(out.Bytes()) {
			var r struct {
				Time time.Time
				Msg  string
			}
			if err := json.Unmarshal(line, &r); err != nil {
				t.Fatal(err)
			}
			summary, _, _ := strings.Cut(r.Msg, ":")
			lines = append(lines, fmt.Sprint(r.Time.Sub(start).Seconds(), " ", summary))
		}
	})
	return lines
}

// A clock that is wrong only briefly is not logged, and one that stays wrong is logged every ten minutes.
func TestClockWarning(t *testing.T) {
	got := logged(t, 700, func(m *Monitor, s int) {
		if s == 9 {
			m.logClock(0, true)
		} else {
			m.logClock(time.Hour, s < 100)
		}
	})
	if want := []string{"20 this node's clock is wrong", "620 clocks differ and there is no majority"}; !slices.Equal(got, want) {
		t.Errorf("logged %q, want %q", got, want)
	}
}

func TestCatchUpProgress(t *testing.T) {
	for duration, want := range map[int][]string{2: nil, 9: {"2 catching up", "7 catching up", "9 caught up"}} {
		got := logged(t, 20, func(m *Monitor, s int) {
			var c engine.CatchUp
			if s < duration {
				c.From = "b"
			}
			m.logCatchUp(time.Now(), c)
		})
		if !slices.Equal(got, want) {
			t.Errorf("a catch-up of %d seconds logged %q, want %q", duration, got, want)
		}
	}
}

func TestStallDetector(t *testing.T) {
	always := func(int) (clock.Timestamp, []string) { return 1, []string{"x"} }
	for _, tt := range []struct {
		name     string
		interval time.Duration
		sample   func(second int) (stable clock.Timestamp, awaited []string)
		want     []int // the seconds at which a warning is due
	}{
		{"six intervals", 10 * time.Second, always, []int{60, 660, 1260}},
		{"five seconds", time.Millisecond, always, []int{5, 605, 1205}},
		{"huge interval", 1 << 62, always, nil},
		{"different nodes", time.Second, func(s int) (clock.Timestamp, []string) {
			return 1, []string{fmt.Sprint(s / 6 % 2)}
		}, nil},
		{"stable time advances", time.Second, func(s int) (clock.Timestamp, []string) {
			return clock.Timestamp(s / 3), []string{"x"}
		}, nil},
		{"stable time advances rarely", time.Second, func(s int) (clock.Timestamp, []string) {
			return clock.Timestamp(s / 100), []string{"x"}
		}, []int{6, 606, 1206}},
		{"second node", time.Second, func(s int) (clock.Timestamp, []string) {
			return 1, []string{"x", "y"}[:min(1+s/100, 2)]
		}, []int{6, 106, 706}},
	} {
		d, start := stallDetector{reportInterval: tt.interval}, time.Unix(1, 0)
		var got []int
		for s := range 1300 {
			if stable, awaited := tt.sample(s); d.observe(start.Add(time.Duration(s)*time.Second), stable, awaited) {
				got = append(got, s)
			}
		}
		if !slices.Equal(got, tt.want) {
			t.Errorf("%s: warnings at seconds %v, want %v", tt.name, got, tt.want)
		}
	}
}

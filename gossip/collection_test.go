package gossip

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
)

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

func TestWaitingForSeries(t *testing.T) {
	var many []string
	for i := range 150 {
		many = append(many, fmt.Sprint("n", i))
	}
	for _, tt := range []struct{ names, want []string }{
		{many, many[:100]},
		{[]string{"a", "\xff"}, []string{"a"}},
	} {
		var got []string
		collectWaitingFor(func(_ *prometheus.Desc, _ float64, labels ...string) { got = append(got, labels...) }, tt.names)
		if !slices.Equal(got, tt.want) {
			t.Errorf("series for %q = %q, want %q", tt.names, got, tt.want)
		}
	}
}

package gossip

import (
	"bytes"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/memnet"
)

// journalOf is a log that tests read while it is written.
type journalOf struct {
	mu sync.Mutex
	b  bytes.Buffer
}

func (j *journalOf) Write(b []byte) (int, error) {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.b.Write(b)
}

func (j *journalOf) lines(of string) []string {
	j.mu.Lock()
	defer j.mu.Unlock()
	var all []string
	for l := range strings.Lines(j.b.String()) {
		if strings.Contains(l, of) {
			all = append(all, l)
		}
	}
	return all
}

// A node whose clock differs from the others' says so: in its status, by a metric, and with one
// line each ten minutes that names the difference. Others say nothing; of two alone both do.
func TestWrongClockIsTold(t *testing.T) {
	for _, tt := range []struct {
		others []time.Duration // how far their clocks are ahead
		want   time.Duration   // how far ahead this node's is of theirs
		line   string
	}{
		{[]time.Duration{9 * time.Minute, 9 * time.Minute}, -9 * time.Minute, "this node's clock is wrong"},
		{[]time.Duration{-2 * time.Hour, -2 * time.Hour}, 2 * time.Hour, "this node's clock is wrong"},
		{[]time.Duration{9 * time.Minute}, -9 * time.Minute, "clocks differ and there is no majority"},
		{[]time.Duration{0, 9 * time.Minute}, 0, ""},
	} {
		t.Run(fmt.Sprint(tt.others), func(t *testing.T) {
			t.Parallel()
			bubble.Test(t, func(t *testing.T) {
				net := memnet.New(memnet.Config{})
				log, registry := &journalOf{}, prometheus.NewPedanticRegistry()
				a := startOn(t, net, "a", func(c *Config) {
					c.Metrics, c.Logger = registry, slog.New(slog.NewTextHandler(log, nil))
				})
				for i, skew := range tt.others {
					peers := []string{"a"}
					for j := range i {
						peers = append(peers, fmt.Sprint("p", j))
					}
					startPuppet(t, net, fmt.Sprint("p", i), skew, 0, peers...)
				}
				time.Sleep(25 * time.Minute) // virtual time
				if got := a.Status().ClockAhead; (got - tt.want).Abs() > time.Second {
					t.Errorf("Status.ClockAhead is %v, want %v", got, tt.want)
				}
				if got, ok := scrape(t, registry)[`scuttlebutt_clock_ahead_seconds{node="a"}`]; !ok || got > tt.want.Seconds()+1 || got < tt.want.Seconds()-1 {
					t.Errorf("the metric is %v, %v; want %v", got, ok, tt.want.Seconds())
				}
				lines := log.lines("clock")
				if tt.line == "" && len(lines) > 0 || tt.line != "" && (len(lines) < 2 || len(lines) > 3) {
					t.Errorf("%d lines in 25 minutes: %q", len(lines), lines)
				}
				for _, l := range lines {
					if !strings.Contains(l, tt.line) || !strings.Contains(l, "ahead="+tt.want.String()[:2]) {
						t.Errorf("%q, want %q and %v", l, tt.line, tt.want)
					}
				}
			})
		})
	}
}

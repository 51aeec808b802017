//go:build long || race

package virtual

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/memnet"
)

const (
	siteMaxLag = 2 * time.Second
	siteLine   = 250_000 // bytes per second
)

// lagSites is a cluster with Config.MaxLag, whose far zone is behind one line.
type lagSites struct {
	t         *testing.T
	net       *memnet.Network
	near, far []*fixture.Node
	farNames  []string

	accepted atomic.Int64 // bytes of values
	mu       sync.Mutex
	pending  []siteWrite // the writes that some reader may lack, oldest first
}

type siteWrite struct {
	key, value string
	at         time.Time
}

// A siteLoad describes one writer.
type siteLoad struct {
	size int // of a value
	rate int // bytes per second
	keys int // 0 for inserts only
}

func startLagSites(t *testing.T, near, far int) *lagSites {
	faults := memnet.Faults{MinDelay: 10 * time.Millisecond}
	s := &lagSites{t: t, net: memnet.New(memnet.Config{Faults: faults, DetectAfter: time.Minute})}
	for i := range near {
		s.near = append(s.near, s.start("near", i))
	}
	s.startFar(far)

	time.Sleep(10 * time.Second)
	return s
}

func (s *lagSites) start(zone string, i int) *fixture.Node {
	return fixture.Start(s.t, s.net, fmt.Sprint(zone, i), func(c *gossip.Config) {
		c.Zone = zone
		c.MaxLag = siteMaxLag
	})
}

func (s *lagSites) startFar(count int) {
	for i := range count {
		s.farNames = append(s.farNames, fmt.Sprint("far", i))
	}
	s.net.SetSharedBandwidth(s.farNames, 8*siteLine)

	for i := range count {
		s.far = append(s.far, s.start("far", i))
	}
}

// write writes until the test ends. Each value sorts after the previous ones.
func (s *lagSites) write(n *fixture.Node, load siteLoad) {
	ctx := s.t.Context()
	padding := strings.Repeat("v", load.size-8)
	pause := time.Duration(load.size) * time.Second / time.Duration(load.rate)
	for i := 0; ; i++ {
		index := i
		if load.keys > 0 {
			index %= load.keys
		}
		key := n.Name + "/" + strconv.Itoa(index)
		value := fmt.Sprintf("%08d%s", i, padding)
		if n.Map.Set(ctx, key, value) != nil {
			return
		}

		s.accepted.Add(int64(load.size))
		s.mu.Lock()
		s.pending = append(s.pending, siteWrite{key, value, time.Now()})
		s.mu.Unlock()

		select {
		case <-time.After(pause):
		case <-ctx.Done():
		}
	}
}

// staleness returns the age of the oldest write that some reader does not reflect.
func (s *lagSites) staleness(readers []*fixture.Node) time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	for ; len(s.pending) > 0; s.pending = s.pending[1:] {
		w := s.pending[0]
		lacks := func(n *fixture.Node) bool {
			value, _ := n.Map.Get(w.key)
			return value < w.value
		}
		if slices.ContainsFunc(readers, lacks) {
			return time.Since(w.at)
		}
	}
	return 0
}

// expect checks that for some seconds, writes are accepted at minRate bytes per second on average,
// and the readers stay within twice MaxLag.
func (s *lagSites) expect(seconds, minRate int, readers ...*fixture.Node) {
	s.t.Helper()
	before := s.accepted.Load()
	var worst time.Duration
	for range 10 * seconds {
		time.Sleep(100 * time.Millisecond)
		if len(readers) > 0 {
			worst = max(worst, s.staleness(readers))
		}
	}

	rate := int(s.accepted.Load()-before) / seconds
	s.t.Logf("staleness %v, %d bytes per second", worst, rate)
	if worst > 2*siteMaxLag {
		s.t.Errorf("staleness reached %v, want at most %v", worst, 2*siteMaxLag)
	}
	if rate < minRate {
		s.t.Errorf("accepted %d bytes per second, want at least %d", rate, minRate)
	}
}

func TestMaxLagBoundsStaleness(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		s := startLagSites(t, 4, 4)
		go s.write(s.near[0], siteLoad{size: 10_000, rate: siteLine})
		go s.write(s.near[2], siteLoad{size: 10_000, rate: siteLine, keys: 200})
		s.expect(15, siteLine/2, s.far...)
	})
}

// The test covers only the burst. Later, a peer that gets less of the uplink than the other one
// counts as a slow node, and may fall behind.
func TestMaxLagLimitsBurstInOneZone(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		s := startLagSites(t, 3, 0)
		s.net.SetBandwidth("near0", 10_000_000)
		go s.write(s.near[0], siteLoad{size: 50_000, rate: 500_000_000})
		s.expect(6, 500_000, s.near...)
	})
}

func TestMaxLagKeepsFastNetworkFast(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		s := startLagSites(t, 2, 2)
		s.net.SetSharedBandwidth(s.farNames, 0)
		s.net.SetFaults(memnet.Faults{MinDelay: 250 * time.Microsecond})
		go s.write(s.near[0], siteLoad{size: 10_000, rate: 10_000_000})
		s.expect(1, 9_500_000, s.far...)
	})
}

// A slow member must not slow the writers. A slow bridge delays its whole zone, so it may slow the
// writers, but must not stop them.
func TestMaxLagWithSlowNode(t *testing.T) {
	cases := []struct {
		name, slow string
		minRate    int
	}{
		{"member", "far0", 95_000},
		{"near bridge", "near1", 5000},
		{"far bridge", "far2", 5000},
	}
	for _, c := range cases {
		t.Run(c.name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				s := startLagSites(t, 3, 3)
				s.net.SetSharedBandwidth(s.farNames, 0)
				s.net.SetBandwidth(c.slow, 100_000)
				go s.write(s.near[0], siteLoad{size: 5000, rate: 100_000})
				s.expect(10, c.minRate)
			})
		})
	}
}

func TestMaxLagIgnoresSilentZone(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		s := startLagSites(t, 2, 2)
		s.net.Partition(s.farNames)
		go s.write(s.near[0], siteLoad{size: 10_000, rate: siteLine})
		time.Sleep(3500 * time.Millisecond)
		s.expect(2, siteLine*95/100)
	})
}

func TestMaxLagIgnoresStartingZone(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		s := startLagSites(t, 3, 0)
		for i := range 100 {
			s.near[1].Set(t, strconv.Itoa(i), strings.Repeat("v", 50_000))
		}
		go s.write(s.near[0], siteLoad{size: 5000, rate: 100_000})
		time.Sleep(5 * time.Second)

		s.startFar(3)
		s.expect(10, 90_000)
	})
}

func TestMaxLagSendsNoPollsWhenIdle(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		s := startLagSites(t, 1, 1)
		s.near[0].Set(t, "large", strings.Repeat("v", 50_000))
		time.Sleep(30 * time.Second)

		var messages atomic.Int64
		s.net.Tap(func(string, string, transport.Channel, []byte) { messages.Add(1) })
		time.Sleep(10 * time.Second)
		if got := messages.Load(); got > 20 {
			t.Errorf("two idle nodes sent %d messages in 10 seconds, want at most 20", got)
		}
	})
}

func TestMaxLagReleasesWriters(t *testing.T) {
	stops := map[string]func(context.Context, *fixture.Node) error{
		"Close": func(_ context.Context, n *fixture.Node) error { return n.Close() },
		"Leave": func(ctx context.Context, n *fixture.Node) error { return n.Leave(ctx) },
	}
	for name, stop := range stops {
		t.Run(name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				n := startLagSites(t, 1, 1).near[0]
				n.Set(t, "large", strings.Repeat("v", siteLine))
				stopped := make(chan error)
				time.AfterFunc(100*time.Millisecond, func() { stopped <- stop(t.Context(), n) })

				ctx, cancel := context.WithTimeout(t.Context(), 110*time.Millisecond)
				defer cancel()
				if err := n.Map.Set(ctx, "k", "v"); !errors.Is(err, gossip.ErrClosed) {
					t.Errorf("Set returned %v, want ErrClosed", err)
				}
				fixture.Must(t, <-stopped)
			})
		})
	}
}

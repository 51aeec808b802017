//go:build long || race

package gossip_test

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/memnet"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// These tests run the code of Example_allTimeCount, with a day shortened to a minute.
const countDay = time.Minute

type countPod struct {
	name   string
	node   *gossip.Node
	counts *allTimeCounts
}

// A countCluster has an exact oracle: the sum of the additions that returned nil. Unlike a
// gossiptest.Cluster, it releases stopped nodes, so that its heap can be measured.
type countCluster struct {
	t       *testing.T
	network *memnet.Network
	pods    []*countPod // oldest first
	starts  int

	mu   sync.Mutex
	want map[string]int64
}

func testCounts(t *testing.T, pods int, f func(c *countCluster)) {
	bubble.Test(t, func(t *testing.T) {
		c := &countCluster{t: t, network: memnet.New(memnet.Config{RemoveAfter: countDay / 4}), want: map[string]int64{}}
		defer func() {
			for _, p := range c.pods {
				p.node.Close()
			}
		}()

		for range pods {
			c.start()
		}
		f(c)
	})
}

func (c *countCluster) wantErr(got, want error) {
	c.t.Helper()
	if !errors.Is(got, want) {
		c.t.Fatalf("got the error %v, want %v", got, want)
	}
}

func (c *countCluster) must(err error) {
	c.t.Helper()
	c.wantErr(err, nil)
}

func (c *countCluster) nextName() string { return fmt.Sprintf("web-7d9f8b6c54-%05d", c.starts) }

func (c *countCluster) start() *countPod {
	name := c.nextName()
	c.starts++
	endpoint, err := c.network.Join(name)
	c.must(err)
	cfg := gossip.Config{Name: name, Transport: endpoint, RemoveAfter: countDay / 4, ReportInterval: countDay / 20}
	node, err := gossip.Start(c.t.Context(), cfg)
	c.must(err)

	counts, err := openAllTimeCounts(node)
	c.must(err)
	counts.dayLength = countDay

	p := &countPod{name, node, counts}
	c.pods = append(c.pods, p)
	return p
}

// replaceOldest starts a pod and stops the oldest. Before a crash, the pod's additions reach the
// other nodes, which keeps the oracle exact, but it does not record them.
func (c *countCluster) replaceOldest(crash bool) *countPod {
	ctx := c.t.Context()
	old := c.pods[0]
	p := c.start()
	c.must(p.node.Synced(ctx))

	if crash {
		c.must(p.node.Await(ctx, old.node.Token()))
		c.network.Crash(old.name)
	} else {
		c.must(old.counts.record(ctx))
		c.must(old.node.Leave(ctx))
	}

	old.node.Close()
	c.pods = slices.Delete(c.pods, 0, 1)
	return p
}

func (c *countCluster) add(p *countPod, name string, n int64) error {
	if err := p.counts.add(c.t.Context(), name, n); err != nil {
		return err
	}

	c.mu.Lock()
	defer c.mu.Unlock()
	c.want[name] += n
	return nil
}

// run lets two concurrent callers on every pod add n to "x" and record, twice a day.
func (c *countCluster) run(days int, n int64) {
	c.t.Helper()
	for range 2 * days {
		var callers sync.WaitGroup
		for _, p := range slices.Repeat(c.pods, 2) {
			callers.Go(func() {
				if err := errors.Join(c.add(p, "x", n), p.counts.record(c.t.Context())); err != nil {
					c.t.Errorf("%s: %v", p.name, err)
				}
			})
		}
		callers.Wait()

		time.Sleep(countDay / 2)
		c.check(math.MaxInt64)
	}
}

// check checks that no count is too high, or too low by more than maxLoss.
func (c *countCluster) check(maxLoss int64) {
	c.t.Helper()
	for _, p := range c.pods {
		for name, want := range c.want {
			if got := p.counts.value(name); got > want || want-got > maxLoss {
				c.t.Fatalf("%s: %q is %d, want %d with a loss of at most %d", p.name, name, got, want, maxLoss)
			}
		}
	}
}

// settle heals the network, and checks the counts once only the ledgers remain.
func (c *countCluster) settle(maxLoss int64) {
	c.t.Helper()
	c.network.Heal()
	c.run(graceDays+2, 0)

	c.check(maxLoss)
	want := c.pods[0].counts.value("x")
	for _, p := range c.pods {
		if got, live := p.counts.value("x"), p.counts.daily.Len(); got != want || live > 0 {
			c.t.Fatalf("%s reads %d and has %d daily counters, want %d and none", p.name, got, live, want)
		}
	}
}

func TestAllTimeIsExactThroughShortFaults(t *testing.T) {
	testCounts(t, 3, func(c *countCluster) {
		for _, idle := range []string{"", "1 2", "\xff"} {
			c.must(c.add(c.pods[0], idle, 7))
		}

		for round := range 6 {
			c.network.Partition([]string{c.pods[round%3].name})
			c.run(2, 3)
			c.network.Heal()
			c.run(2, 5)
			c.check(0)

			c.must(c.add(c.pods[0], "x", 11))
			c.replaceOldest(round%2 == 0)
		}
		c.settle(0)
	})
}

func TestAllTimeLongPartitionLosesOnlyTheSmallerSide(t *testing.T) {
	testCounts(t, 3, func(c *countCluster) {
		c.run(1, 1000)
		c.network.Partition([]string{c.pods[0].name})
		c.run(graceDays+2, 1)
		c.settle(2 * 4) // four additions on each expired day
	})
}

func TestAllTimeLoneEmptyPodKeepsTheHistory(t *testing.T) {
	testCounts(t, 2, func(c *countCluster) {
		const days = listedDays + 2
		c.run(days, 1000)

		// Only the lone pod adds, so it has the newest ledger and the latest sum.
		c.network.Partition([]string{c.nextName()})
		lone := c.start()
		for range days {
			c.must(c.add(lone, "x", 1))
			c.run(1, 0)
		}
		c.settle(2) // the days that it closed
	})
}

func TestAllTimeRefusesWhatItWouldLose(t *testing.T) {
	testCounts(t, 1, func(c *countCluster) {
		p := c.pods[0]
		c.run(listedDays+4, 1)
		if c.add(p, "x", -1) == nil || c.add(p, strings.Repeat("x", maxCountName+1), 1) == nil {
			c.t.Error("add accepted a negative amount or a long name")
		}

		setBack := func(days int) {
			p.counts.now = func() time.Time { return time.Now().Add(-time.Duration(days) * countDay) }
		}
		setBack(listedDays + 2)
		c.wantErr(c.add(p, "x", 1), errDayClosed)
		setBack(graceDays + 2)
		c.wantErr(c.add(p, "x", 1), errDayBehind)
		setBack(1) // that counter has not expired
		c.must(c.add(p, "x", 1))

		// Two days pass between choosing the day and writing.
		p.counts.now = func() time.Time {
			setBack(0)
			return time.Now().Add(-2 * countDay)
		}
		c.wantErr(c.add(p, "x", 1), errDayClosed)

		for _, ahead := range []time.Duration{countDay, -countDay} {
			p.counts.clockAhead = func() time.Duration { return ahead }
			c.wantErr(c.add(p, "x", 1), errWrongClock)
		}
		p.counts.clockAhead = func() time.Duration { return 0 }

		time.Sleep(2 * countDay)
		c.wantErr(c.add(p, "x", 1), errNotRecorded)
		c.must(p.counts.record(c.t.Context()))
		c.settle(0)
	})
}

func TestAllTimeWaitsForRecordedAdditions(t *testing.T) {
	testCounts(t, 1, func(c *countCluster) {
		ctx, p := c.t.Context(), c.pods[0]
		today, _ := p.counts.dayOf(time.Now())
		c.must(p.counts.ledgers.Set(ctx, "x", countLedger{Days: map[int64]int64{today: 5}}))
		time.AfterFunc(time.Second, func() { p.counts.daily.AddTTL(ctx, dayKey(today, "x"), 5, countDay) })
		c.want["x"] = 5

		c.must(c.add(p, "x", 1))
		c.check(0)
	})
}

func TestAllTimeOverflow(t *testing.T) {
	testCounts(t, 2, func(c *countCluster) {
		a, b := c.pods[0], c.pods[1]
		c.must(c.add(a, "x", math.MaxInt64-5))
		c.settle(0)
		c.network.Partition([]string{a.name})

		var callers sync.WaitGroup
		for range 20 {
			callers.Go(func() { c.add(a, "x", 1) })
		}
		callers.Wait()
		c.wantErr(c.add(a, "x", 1), model.ErrOverflow)

		c.must(b.counts.add(c.t.Context(), "x", 5)) // b cannot tell, so the count stays at its maximum
		c.settle(0)
	})
}

package gossip_test

import (
	"context"
	"errors"
	"fmt"
	"log"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

const (
	graceDays    = 3   // how long a daily counter outlasts its day
	listedDays   = 16  // how many days a ledger lists separately; well above graceDays
	maxCountName = 512 // in bytes, so that a name and its ledger fit in one update
)

// The reasons why an addition could be lost. With these errors, nothing was added.
var (
	errWrongClock  = errors.New("this node's clock disagrees with the cluster's time")
	errNotRecorded = errors.New("record has not succeeded on this node for two days")
	errDayClosed   = errors.New("the day is closed: a clock has jumped, or the write waited too long")
	errDayBehind   = errors.New("today's counter is below its record: a clock was set back, or this node lags")
)

// allTimeCounts is a collection of named counts whose size does not depend on how many nodes have
// ever added to them. It is safe for concurrent use.
type allTimeCounts struct {
	daily    model.Counter               // by dayKey
	ledgers  model.Register[countLedger] // by name
	recorded atomic.Pointer[time.Time]   // when record last succeeded, or the counts were opened

	// Tests replace these.
	dayLength  time.Duration
	now        func() time.Time
	clockAhead func() time.Duration
}

// openAllTimeCounts attaches the counts. The caller must then call record regularly.
func openAllTimeCounts(node *gossip.Node) (*allTimeCounts, error) {
	c := &allTimeCounts{
		dayLength:  24 * time.Hour,
		now:        time.Now,
		clockAhead: func() time.Duration { return node.Status().ClockAhead },
	}
	c.recorded.Store(new(time.Now()))

	return c, errors.Join(node.Attach("counts.daily", &c.daily), node.Attach("counts.ledgers", &c.ledgers))
}

// add adds n to the named count. If it fails, the addition took effect only if the error wraps
// gossip.ErrNotDurable. It reads the node's status and a ledger, so add to a busy count in batches.
func (c *allTimeCounts) add(ctx context.Context, name string, n int64) error {
	switch {
	case n < 0:
		return fmt.Errorf("cannot add %d: a count only grows", n)
	case len(name) > maxCountName:
		return fmt.Errorf("the count's name has %d bytes, want at most %d", len(name), maxCountName)
	case c.clockAhead().Abs() > c.dayLength/24:
		return errWrongClock
	case time.Since(*c.recorded.Load()) > (graceDays-1)*c.dayLength:
		return errNotRecorded
	}

	// A ledger can arrive just before the additions that it records, so give them time to follow.
	for range 20 {
		if err := c.addToday(ctx, name, n); !errors.Is(err, errDayBehind) {
			return err
		}
		select {
		case <-time.After(100 * time.Millisecond):
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return errDayBehind
}

// addToday adds n to today's counter, unless that would fail to raise the count by n.
func (c *allTimeCounts) addToday(ctx context.Context, name string, n int64) error {
	today, left := c.dayOf(c.now())
	ledger := c.current(name, today)
	highest := ledger.Days[today]
	delete(ledger.Days, today)
	otherDays := ledger.total()

	// AddIf checks and adds under one lock, so concurrent callers cannot overflow the count together.
	ttl := left + graceDays*c.dayLength
	_, err := c.daily.AddIf(ctx, dayKey(today, name), n, ttl, func(count int64) error {
		dayOfWrite, _ := c.dayOf(c.now())
		switch {
		case today < ledger.Before, dayOfWrite > today+1:
			return errDayClosed
		case count < highest:
			return errDayBehind // the higher number would hide this addition
		case n > math.MaxInt64-cappedSum(otherDays, count):
			return fmt.Errorf("%w: add %d to %q", model.ErrOverflow, n, name)
		}
		return nil
	})
	return err
}

// value returns the named count. It is math.MaxInt64 if concurrent additions have exceeded that.
func (c *allTimeCounts) value(name string) int64 {
	today, _ := c.dayOf(c.now())
	return c.current(name, today).total()
}

// record copies the daily counters to the ledgers. Call it on every node about once an hour, and
// before the node stops.
func (c *allTimeCounts) record(ctx context.Context) error {
	// Take the earlier time, so that one wrong clock cannot close days that other nodes still use.
	today, _ := c.dayOf(c.now().Add(-max(0, c.clockAhead())))

	var errs []error
	for name, live := range c.liveLedgers() {
		stored := c.stored(name)
		if mergeLedgers(stored, live).total() == stored.total() {
			continue
		}

		err := c.ledgers.Update(ctx, name, func(siblings []countLedger) countLedger {
			merged := mergeLedgers(append(siblings, live)...)
			merged.closeOldDays(today)
			return merged
		})
		errs = append(errs, err)
	}
	if err := errors.Join(errs...); err != nil {
		return err
	}

	c.recorded.Store(new(time.Now()))
	return nil
}

// liveLedgers returns the daily counters that have not expired, as one ledger for each name.
func (c *allTimeCounts) liveLedgers() map[string]countLedger {
	byName := map[string]countLedger{}
	for key, count := range c.daily.All() {
		number, name, _ := strings.Cut(key, " ")
		day, err := strconv.ParseInt(number, 10, 64)
		if err != nil {
			continue // not written by add
		}

		if _, ok := byName[name]; !ok {
			byName[name] = countLedger{Days: map[int64]int64{}}
		}
		byName[name].Days[day] = count
	}
	return byName
}

// current returns the stored ledger, brought up to date with the daily counters.
func (c *allTimeCounts) current(name string, today int64) countLedger {
	// Read the counters first, in case one is recorded and expires between the two reads. Include
	// tomorrow, which may have begun on another node.
	live := countLedger{Days: map[int64]int64{}}
	for day := today - graceDays; day <= today+1; day++ {
		live.Days[day] = c.daily.Value(dayKey(day, name))
	}
	return mergeLedgers(c.stored(name), live)
}

// stored merges all siblings of the named ledger. The newest one alone may lack most of the count.
func (c *allTimeCounts) stored(name string) countLedger {
	var siblings []countLedger
	for _, s := range c.ledgers.Values(name) {
		siblings = append(siblings, s.Value)
	}
	return mergeLedgers(siblings...)
}

// dayOf returns the number of t's day in UTC, and the time until that day ends.
func (c *allTimeCounts) dayOf(t time.Time) (day int64, left time.Duration) {
	elapsed := t.Sub(time.Unix(0, 0))
	return int64(elapsed / c.dayLength), c.dayLength - elapsed%c.dayLength
}

func dayKey(day int64, name string) string { return strconv.FormatInt(day, 10) + " " + name }

// A countLedger holds the highest known numbers for one count. Each is at most the true number, so
// any node may record one at any time, and nothing counts twice.
type countLedger struct {
	Before int64           // the days before this one are closed
	Sum    int64           // the count of all closed days
	Days   map[int64]int64 // the count of each recent day; closed days are ignored
}

// closeOldDays moves the counts of old days into the sum.
func (l *countLedger) closeOldDays(today int64) {
	// The last listedDays entries stay open at any age, in case the cluster's time has jumped ahead.
	days := slices.Sorted(maps.Keys(l.Days))
	for _, day := range days[:max(0, len(days)-listedDays)] {
		if day > today-listedDays {
			break
		}
		if day >= l.Before {
			l.Sum = cappedSum(l.Sum, l.Days[day])
			l.Before = day + 1
		}
		delete(l.Days, day)
	}
}

func (l countLedger) total() int64 {
	total := l.Sum
	for day, count := range l.Days {
		if day >= l.Before {
			total = cappedSum(total, count)
		}
	}
	return total
}

// mergeLedgers takes the highest count of each day, and the sum that then gives the highest total.
// The latest sum would be wrong, because it may come from a node that started empty and ran alone.
func mergeLedgers(ledgers ...countLedger) countLedger {
	days := map[int64]int64{}
	for _, l := range ledgers {
		for day, count := range l.Days {
			days[day] = max(days[day], count)
		}
	}

	best := countLedger{Days: days}
	for _, l := range ledgers {
		l.Days = days
		if l.total() > best.total() {
			best = l
		}
	}
	return best
}

// cappedSum adds two numbers that are not negative, and stops at math.MaxInt64.
func cappedSum(a, b int64) int64 { return a + min(b, math.MaxInt64-a) }

// This example keeps all-time counts in bounded memory, on nodes that are often replaced. A plain
// Counter would keep a total for every node that ever ran. Here, additions go to a daily counter
// that expires three days after its day. Until then, any node copies the day's count into a ledger,
// where the highest number wins and old days collapse into one sum.
//
// The record method makes that copy. Call it on every node hourly, and before the node stops.
// Expired counters free their memory only when they are collected, which needs a majority.
//
// A count is never too high. A partition loses nothing if it heals and record runs within three
// days. But these faults can lose additions that returned nil:
//
//   - A longer partition, or a new node that runs alone, loses up to the smaller side's count for
//     each expired day. Beyond 16 days, it loses up to everything that one side added meanwhile.
//   - If no node calls record for three days, as when all are stopped, the additions since the last
//     call are lost. The same happens if the cluster's time jumps ahead by days.
//   - A node without Config.Dir that crashes, or stops while it is cut off, loses its unsent
//     additions, as with any write.
//   - A node that has the wrong date, and no peers to compare it with, loses its additions.
//   - If several nodes together exceed math.MaxInt64, the excess is lost.
//
// The add method returns an error, and adds nothing, in these cases:
//
//   - The count would overflow, or the amount is negative.
//   - The node's clock is more than an hour from the cluster's time.
//   - record has not succeeded on this node for two days.
//   - record has already made today's count final, or has recorded a higher number than today's
//     counter holds. Both can happen after clocks are set back. If the cluster's time was far ahead
//     for more than 16 days, the error lasts until the real date catches up, so give the count a
//     new name.
//
// To avoid these limits, forward the additions to a plain Counter on a few nodes with stable names
// and Config.Dir.
func Example_allTimeCount() {
	ctx := context.Background()
	check := func(err error) {
		if err != nil {
			log.Fatal(err)
		}
	}
	start := func(name string, seeds ...string) (*gossip.Node, *allTimeCounts) {
		node, err := gossip.Start(ctx, gossip.Config{Name: name, Bind: "127.0.0.1:0", Join: seeds})
		check(err)
		counts, err := openAllTimeCounts(node)
		check(err)
		check(node.Synced(ctx)) // add can check only the ledgers that have arrived
		return node, counts
	}

	oldPod, oldCounts := start("web-1")
	defer oldPod.Close()
	check(oldCounts.add(ctx, "visits", 40))

	newPod, newCounts := start("web-2", oldPod.Status().Addr)
	defer newPod.Close()
	check(oldCounts.record(ctx)) // a real program also calls record from an hourly ticker
	check(newPod.Await(ctx, oldPod.Token()))
	check(oldPod.Leave(ctx))

	check(newCounts.add(ctx, "visits", 2))
	fmt.Println(newCounts.value("visits"))
	fmt.Println(newCounts.add(ctx, "visits", math.MaxInt64))
	// Output:
	// 42
	// model: counter overflow: add 9223372036854775807 to "visits"
}

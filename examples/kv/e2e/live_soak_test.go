//go:build long && soak && unix

package e2e

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/examples/internal/proctest"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/gossiptest"
)

const (
	liveRounds = 10 // of rolling restarts, and of crashes

	// liveDeadline is the longest that a write may wait, unless a crash is undetected. It is the
	// deadline that the guide suggests, and well below the daemon's own timeout.
	liveDeadline = 2 * time.Second

	// liveWritesPerStep is how many writes each client confirms before the next daemon stops.
	liveWritesPerStep = 20
)

// Clients write with confirm=live, and read each write on every other daemon that is ready, while
// the daemons restart, or crash and are replaced. No read is stale. A restart makes no write miss
// its deadline, and a crash delays writes only until it is detected.
func TestLiveThroughRestartsAndCrashes(t *testing.T) {
	for name, hasData := range map[string]bool{"in memory": false, "on disk": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := startLiveCluster(t, hasData)

			c.underLoad("rolling restarts", func() {
				for round := range liveRounds {
					for slot := range c.slots {
						c.restart(slot, round%2 == 0)
					}
				}
			})

			c.underLoad("crashes", func() {
				for round := range liveRounds {
					c.crash(round%len(c.slots), fmt.Sprint("replacement", round), round%2 == 0)
				}
			})
		})
	}
}

// A liveCluster has three slots, each with one daemon at a time, and a client that writes to it.
type liveCluster struct {
	t       *testing.T
	hasData bool
	slots   [3]liveSlot
	outages []period // from each crash until no daemon lists the crashed one as live
}

type liveSlot struct {
	daemon    atomic.Pointer[liveDaemon]
	confirmed atomic.Int64 // the number of the client's successful writes
}

// A liveDaemon is one run of a daemon. Each has its own HTTP address, so a client that has found
// it ready cannot reach its successor instead.
type liveDaemon struct {
	*process
	dir      string
	stopping atomic.Bool // its requests may fail
}

type period struct{ begin, end time.Time }

func (p period) length() time.Duration { return p.end.Sub(p.begin) }

func startLiveCluster(t *testing.T, hasData bool) *liveCluster {
	c := &liveCluster{t: t, hasData: hasData}
	for slot := range c.slots {
		c.start(slot, fmt.Sprint("original", slot), freshAddr(), t.TempDir())
	}

	var procs []*process
	for _, d := range c.running() {
		procs = append(procs, d.process)
	}
	waitForMembers(t, procs)
	return c
}

func freshAddr() string { return proctest.LoopbackHost() + ":0" }

// running returns the daemons that the test has not stopped.
func (c *liveCluster) running() (daemons []*liveDaemon) {
	for slot := range c.slots {
		if d := c.slots[slot].daemon.Load(); d != nil && !d.stopping.Load() {
			daemons = append(daemons, d)
		}
	}
	return daemons
}

// start starts a daemon that joins the running ones. The clients use it as soon as it is ready.
func (c *liveCluster) start(slot int, name, gossipAddr, dir string) {
	p := &process{t: c.t, name: name, gossip: gossipAddr, http: freshAddr()}
	if c.hasData {
		p.args = append(p.args, "-data", dir)
	}
	var seeds []string
	for _, d := range c.running() {
		seeds = append(seeds, d.gossip)
	}
	if len(seeds) > 0 {
		p.args = append(p.args, "-join", strings.Join(seeds, ","))
	}

	p.start()
	c.slots[slot].daemon.Store(&liveDaemon{process: p, dir: dir})
}

// restart stops a daemon gracefully, and starts it again under its name.
func (c *liveCluster) restart(slot int, keepsAddr bool) {
	old := c.slots[slot].daemon.Load()
	old.stopping.Store(true)
	old.Terminate()

	addr := freshAddr()
	if keepsAddr {
		addr = old.gossip
	}
	c.start(slot, old.name, addr, old.dir)
	c.awaitWrites()
}

// crash kills a daemon, and starts one with a new name, address, and directory. It does so either
// at once, or after the crash has been detected.
func (c *liveCluster) crash(slot int, newName string, replacesAtOnce bool) {
	old := c.slots[slot].daemon.Load()
	old.stopping.Store(true)
	killed := time.Now()
	old.kill()
	if replacesAtOnce {
		c.start(slot, newName, freshAddr(), c.t.TempDir())
	}

	gossiptest.Eventually(c.t, "the crash is detected", func() error { return c.checkNotLive(old.name) })
	c.outages = append(c.outages, period{killed, time.Now()})

	if !replacesAtOnce {
		c.awaitWrites() // the survivors need no replacement to confirm
		c.start(slot, newName, freshAddr(), c.t.TempDir())
	}
	c.awaitWrites()
}

// checkNotLive returns an error if a running daemon lists the named one as alive or suspect.
func (c *liveCluster) checkNotLive(name string) error {
	for _, d := range c.running() {
		members, err := d.members()
		if err != nil {
			return err
		}
		for _, m := range members {
			isLive := m.State == "alive" || m.State == "suspect"
			if m.Name == name && isLive {
				return fmt.Errorf("%s lists %s as %s", d.name, name, m.State)
			}
		}
	}
	return nil
}

// awaitWrites waits until the client of each running daemon has confirmed some more writes.
func (c *liveCluster) awaitWrites() {
	var want [len(c.slots)]int64
	for slot := range c.slots {
		if s := &c.slots[slot]; !s.daemon.Load().stopping.Load() {
			want[slot] = s.confirmed.Load() + liveWritesPerStep
		}
	}

	gossiptest.Eventually(c.t, "the clients make progress", func() error {
		for slot := range c.slots {
			if missing := want[slot] - c.slots[slot].confirmed.Load(); missing > 0 {
				return fmt.Errorf("%s has yet to confirm %d writes", c.slots[slot].daemon.Load().name, missing)
			}
		}
		return nil
	})
}

// underLoad runs the clients during do, and then checks how long their writes took.
func (c *liveCluster) underLoad(what string, do func()) {
	ctx, cancel := context.WithCancel(c.t.Context())
	var running sync.WaitGroup
	defer running.Wait()
	defer cancel()
	var clients []*liveClient
	for slot := range c.slots {
		client := &liveClient{cluster: c, slot: &c.slots[slot], key: fmt.Sprint("key", slot)}
		clients = append(clients, client)
		running.Go(func() { client.run(ctx) })
	}

	c.awaitWrites()
	do()
	cancel()
	running.Wait()

	var delays []time.Duration
	reads := 0
	for _, client := range clients {
		reads += client.reads
		for _, w := range client.writes {
			delay := c.delay(w.period)
			delays = append(delays, delay)
			if delay > liveDeadline {
				c.t.Errorf("%s: a write at %s waited for %v with no undetected crash, until %s, want at most %v; it got %s",
					what, w.daemon, delay, w.end.Format(time.StampMilli), liveDeadline, w.result)
			}
		}
	}
	if reads < len(delays) {
		c.t.Errorf("%s: only %d reads checked %d writes", what, reads, len(delays))
	}

	slices.Sort(delays)
	c.t.Logf("%s: %d writes, %d reads; with no undetected crash, writes waited for %v (median), %v (99%%), and %v (maximum)",
		what, len(delays), reads, delays[len(delays)/2], delays[len(delays)*99/100], delays[len(delays)-1])
	for _, outage := range c.outages {
		c.t.Logf("a crash was detected after %v", outage.length().Round(time.Millisecond))
	}
}

// delay returns how much of a write's time was outside of the outages.
func (c *liveCluster) delay(write period) time.Duration {
	delay := write.length()
	for _, outage := range c.outages {
		overlap := min(write.length(), outage.length(), write.end.Sub(outage.begin), outage.end.Sub(write.begin))
		delay -= max(overlap, 0)
	}
	return delay
}

// A liveClient is the only writer of its key.
type liveClient struct {
	cluster *liveCluster
	slot    *liveSlot
	key     string

	writes []liveWrite
	reads  int
}

type liveWrite struct {
	period
	daemon string
	result string
}

// run writes and reads until ctx is done.
func (c *liveClient) run(ctx context.Context) {
	pace := time.NewTicker(10 * time.Millisecond)
	defer pace.Stop()
	for ctx.Err() == nil {
		<-pace.C
		writer := c.slot.daemon.Load()
		if !writer.isReady() {
			continue
		}

		value := strconv.FormatInt(time.Now().UnixNano(), 10)
		if !c.write(writer, value) {
			continue
		}

		for slot := range c.cluster.slots {
			if reader := c.cluster.slots[slot].daemon.Load(); reader != writer && reader.isReady() {
				c.read(reader, writer, value)
			}
		}
		c.slot.confirmed.Add(1)
	}
}

func (d *liveDaemon) isReady() bool {
	code, _, err := d.do("GET", "/readyz", nil)
	return err == nil && code == http.StatusOK
}

// write records a write, and reports whether it was confirmed. A timeout is judged later, once the
// outages are known.
func (c *liveClient) write(d *liveDaemon, value string) bool {
	begin := time.Now()
	code, body, err := d.do("PUT", "/v1/kv/"+c.key+"?confirm=live", []byte(value))
	w := liveWrite{period: period{begin, time.Now()}, daemon: d.name, result: fmt.Sprint(code, " ", errorOrBody(err, body))}
	c.writes = append(c.writes, w)

	isConfirmed := code == http.StatusNoContent
	isTimeout := code == http.StatusGatewayTimeout && w.length() > liveDeadline
	if !isConfirmed && !isTimeout && !d.hasGone(code, err) {
		c.cluster.t.Errorf("a write at %s got %s, want 204", d.name, w.result)
	}
	return isConfirmed
}

// read checks that a daemon that was ready shows the value that another has just confirmed.
func (c *liveClient) read(d, writer *liveDaemon, want string) {
	code, got, err := d.do("GET", "/v1/kv/"+c.key, nil)
	if d.hasGone(code, err) {
		return
	}

	c.reads++
	if code != http.StatusOK || string(got) != want {
		c.cluster.t.Errorf("at %s, %s was ready, but had %s = %d %s, want %s, which %s had confirmed",
			time.Now().Format(time.StampMilli), d.name, c.key, code, errorOrBody(err, got), want, writer.name)
	}
}

// hasGone reports whether a request failed because the test has stopped the daemon.
func (d *liveDaemon) hasGone(code int, err error) bool {
	isRefused := err != nil || code == http.StatusServiceUnavailable
	return isRefused && d.stopping.Load()
}

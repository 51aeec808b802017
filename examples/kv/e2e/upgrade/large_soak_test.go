//go:build system && soak && unix

package upgrade

import (
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/gossiptest"
)

// A cluster that is too large for every pair of daemons to have a link relays updates and reports
// through other daemons. Half of them run the previous release, and half of each kind have a disk.
// After each disturbance, every daemon must show exactly the acknowledged writes, and collect all
// tombstones long before -remove-after has passed.
func TestLargeMixedCluster(t *testing.T) {
	const size = 30
	kinds := []kind{{previous, false}, {current, false}, {previous, true}, {current, true}}
	c := &largeCluster{t: t, began: time.Now(), want: map[string]string{}, onDisk: map[*daemon]bool{}}

	for i := range size {
		c.add(kinds[i%len(kinds)])
	}
	c.awaitMembers()
	for range 3 {
		for _, d := range c.serving {
			c.write(d)
		}
	}
	c.converge("the first writes")

	c.whileWriting(func() {
		for _, k := range kinds {
			c.leave(c.find(k))
			c.add(k)
		}
		c.awaitMembers()
	})
	c.converge("graceful departures")

	// A daemon without a disk may lose its latest writes in a crash, so it crashes while the others
	// have them all.
	crashed := []*daemon{c.find(kinds[0]), c.find(kinds[1])}
	for _, d := range crashed {
		c.withdraw(d)
		d.Kill()
	}
	c.whileWriting(func() {
		for _, d := range []*daemon{c.find(kinds[2]), c.find(kinds[3])} {
			c.withdraw(d)
			c.write(d)
			d.Kill()
			crashed = append(crashed, d)
		}
		for _, d := range crashed {
			c.start(d, d.release)
		}
		c.awaitMembers()
	})
	c.converge("crashes")

	silent := []*daemon{c.find(kinds[0]), c.find(kinds[1])}
	c.whileWriting(func() {
		for _, d := range silent {
			c.withdraw(d)
			d.Signal(syscall.SIGSTOP)
		}
		c.awaitMembers()
	})
	c.awaitKeys("two hosts went silent")
	for _, d := range silent {
		d.Signal(syscall.SIGCONT) // it still has keys that have since been deleted
		c.serve(d)
	}
	c.awaitMembers()
	c.converge("the return of the silent hosts")

	c.whileWriting(func() {
		for _, d := range slices.Clone(c.serving) {
			if d.release == previous {
				c.leave(d)
				c.start(d, current)
			}
		}
		c.awaitMembers()
	})
	c.converge("the rolling upgrade")
}

// A kind is a way to run a daemon.
type kind struct {
	release release
	onDisk  bool
}

// A largeCluster runs daemons, and records the writes that they have acknowledged. Each key is
// written once and deleted at most once, and any failed write fails the test, so the record allows
// exactly one state.
type largeCluster struct {
	t      *testing.T
	began  time.Time
	onDisk map[*daemon]bool // has every daemon that was ever added

	// mu is held during each write. Only the test's goroutine changes serving, so it may read it
	// without the lock.
	mu            sync.Mutex
	serving       []*daemon
	want          map[string]string
	deletable     []string // oldest first; the other keys stay to the end
	puts, deletes int
}

// add starts a daemon with a new name.
func (c *largeCluster) add(k kind) {
	d := newDaemon(c.t, fmt.Sprint("n", len(c.onDisk)))
	d.flags = []string{"-report-interval", "2s"}
	if k.onDisk {
		d.flags = append(d.flags, "-data", c.t.TempDir())
	}
	c.onDisk[d] = k.onDisk
	c.start(d, k.release)
}

// start starts a daemon with a random seed node, and sends it writes once it has caught up.
func (c *largeCluster) start(d *daemon, r release) {
	if len(c.serving) == 0 {
		d.start(r, nil)
	} else {
		d.start(r, []string{c.serving[rand.IntN(len(c.serving))].gossip})
		d.AwaitLine("ready: caught up")
	}
	c.serve(d)
}

// leave stops a daemon gracefully, right after a write that it may have to hand off.
func (c *largeCluster) leave(d *daemon) {
	c.withdraw(d)
	c.write(d)
	d.Terminate()
}

// find returns the daemon of a kind that has been serving the longest.
func (c *largeCluster) find(k kind) *daemon {
	i := slices.IndexFunc(c.serving, func(d *daemon) bool { return kind{d.release, c.onDisk[d]} == k })
	return c.serving[i]
}

func (c *largeCluster) serve(d *daemon) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.serving = append(c.serving, d)
}

// withdraw stops sending writes to a daemon, and leaves it out of the checks.
func (c *largeCluster) withdraw(d *daemon) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.serving = slices.DeleteFunc(c.serving, func(other *daemon) bool { return other == d })
}

// whileWriting writes at the serving daemons in turn while do runs.
func (c *largeCluster) whileWriting(do func()) {
	var writes sync.WaitGroup
	defer writes.Wait()
	end := make(chan struct{})
	defer close(end)

	writes.Go(func() {
		pace := time.NewTicker(100 * time.Millisecond)
		defer pace.Stop()
		for i := 0; !c.t.Failed(); i++ {
			c.mu.Lock()
			c.writeLocked(c.serving[i%len(c.serving)])
			c.mu.Unlock()

			select {
			case <-end:
				return
			case <-pace.C:
			}
		}
	})
	do()
}

func (c *largeCluster) write(d *daemon) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.writeLocked(d)
}

// writeLocked writes a new key at d. Half of the calls also delete an old key there, which another
// daemon has usually written.
func (c *largeCluster) writeLocked(d *daemon) {
	const backlog = 10 // so that a silent host has keys that are deleted in its absence

	key := fmt.Sprint("key-", c.puts)
	value := fmt.Sprintf("written at %s (%s)", d.name, d.release.name)
	if _, err := d.do("PUT", "/v1/kv/"+key, value); err != nil {
		c.t.Error(err)
		return
	}
	c.want[key] = value
	c.puts++

	if rand.IntN(2) == 0 {
		return
	}
	c.deletable = append(c.deletable, key)
	if len(c.deletable) <= backlog {
		return
	}
	old := c.deletable[0]
	if _, err := d.do("DELETE", "/v1/kv/"+old, ""); err != nil {
		c.t.Error(err)
		return
	}
	c.deletable = c.deletable[1:]
	delete(c.want, old)
	c.deletes++
}

// await waits until check passes for each serving daemon in turn.
func (c *largeCluster) await(what string, check func(*daemon) error) {
	c.t.Helper()
	left := c.serving
	gossiptest.Eventually(c.t, what, func() error {
		for ; len(left) > 0; left = left[1:] {
			if err := check(left[0]); err != nil {
				return fmt.Errorf("with %s: %w", left[0].release.name, err)
			}
		}
		return nil
	})
}

// awaitMembers waits until each serving daemon lists exactly the serving daemons as live.
func (c *largeCluster) awaitMembers() {
	c.t.Helper()
	var want []string
	for _, d := range c.serving {
		want = append(want, d.name)
	}
	slices.Sort(want)
	c.await("the member lists are right", func(d *daemon) error { return d.checkLive(want) })
}

// checkLive returns an error unless the daemon lists exactly these sorted names as alive or
// suspect.
func (d *daemon) checkLive(want []string) error {
	body, err := d.do("GET", "/v1/members", "")
	if err != nil {
		return err
	}
	var members []member
	if err := json.Unmarshal(body, &members); err != nil {
		return err
	}

	var got []string
	for _, m := range members {
		if m.State == "alive" || m.State == "suspect" {
			got = append(got, m.Name)
		}
	}
	slices.Sort(got)
	if !slices.Equal(got, want) {
		return fmt.Errorf("%s lists %v as live, want %v", d.name, got, want)
	}
	return nil
}

// awaitKeys waits until each serving daemon shows exactly the recorded state. No writes may be in
// flight.
func (c *largeCluster) awaitKeys(event string) {
	c.t.Helper()
	c.await("the writes arrive after "+event, func(d *daemon) error { return d.checkKeys(c.want) })
	c.logProgress("all writes have arrived after " + event)
}

// converge is like awaitKeys, but also waits for collection, which must not change any key.
func (c *largeCluster) converge(event string) {
	c.t.Helper()
	c.awaitKeys(event)
	c.await("the tombstones are collected after "+event, (*daemon).checkSettled)

	var errs []error
	for _, d := range c.serving {
		errs = append(errs, d.checkKeys(c.want), d.checkUnderstood())
	}
	if err := errors.Join(errs...); err != nil {
		c.t.Fatalf("after %s, and the collection that followed:\n%v", event, err)
	}
	c.logProgress("all tombstones are collected")
}

func (c *largeCluster) logProgress(what string) {
	c.t.Helper()
	c.t.Logf("%3.0f s, %d writes, %d deletes: %s", time.Since(c.began).Seconds(), c.puts, c.deletes, what)
}

//go:build system && linux

package faults

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/examples/internal/proctest"
)

// waitTimeout limits each wait for something that must happen. It is generous, because it only ends
// a run that is stuck.
const waitTimeout = 2 * time.Minute

// Names of the events that are counted in addition to the actions.
const (
	collectedInPartition = "collection in a partition"
	resynced             = "resync that removed keys"
	confirmedPut         = "confirmed put"
	confirmedDelete      = "confirmed delete"
	unknownWrite         = "write with unknown outcome"
	observedDelete       = "delete observed by a reader"
)

// A cluster runs a schedule on one daemon per host, while clients use the daemons.
type cluster struct {
	t       *testing.T
	kv, dir string
	network *network
	history *history

	daemons [hosts]atomic.Pointer[daemon] // the latest daemon on each host
	started []*daemon

	logStatuses func() // logs the status of each daemon if the test has failed, once
	paused      [hosts]bool
	sides       [hosts]int

	workload    *workload
	stopClients func()

	timeline []string
	occurred map[string]int
}

// newCluster starts a cluster of the given binary. If the test fails, it prints the daemons' logs,
// the steps so far, and the replay command.
func newCluster(t *testing.T, kv string, seed uint64, replay string) *cluster {
	c := &cluster{
		t: t, kv: kv, dir: t.TempDir(), network: newNetwork(t), history: &history{start: time.Now()},
		stopClients: func() {}, occurred: map[string]int{},
	}
	c.workload = &workload{history: c.history, daemons: &c.daemons, seed: seed}
	c.logStatuses = sync.OnceFunc(func() {
		for _, d := range c.started {
			if t.Failed() && !d.child.HasExited() {
				r, err := d.request(time.Second, "GET", "/v1/status", "", "")
				t.Logf("the status of %s is: %s", d, cmp.Or(r.body, fmt.Sprint(err)))
			}
		}
	})
	t.Cleanup(func() {
		c.stopClients()
		if t.Failed() {
			t.Logf("seed %d started at %s:\n%s", seed, c.history.start.Format("15:04:05.000"), strings.Join(c.timeline, "\n"))
			t.Log("replay: " + replay)
		}
	})
	for host := range hosts {
		c.start(host, c.newName(host))
	}
	c.exchange()
	return c
}

// run runs a schedule up to its end or the first verification that finds violations.
func (c *cluster) run(schedule []step) []violation {
	c.stopClients = c.workload.start()
	for _, s := range schedule {
		c.timeline = append(c.timeline, fmt.Sprintf("%8.3fs  %s", c.history.now().Seconds(), s))
		switch s.action {
		case partition, heal:
			c.sides = s.sides
			c.network.partition(s.sides)
			c.exchange()
		case collect:
			checkPartition := c.probePartition()
			c.awaitCollection(s.time)
			checkPartition()
		case kill:
			c.end(syscall.SIGKILL, s.hosts...)
		case stop:
			for _, host := range s.hosts {
				c.end(syscall.SIGTERM, host)
			}
		case pause:
			for _, host := range s.hosts {
				c.signal(host, syscall.SIGSTOP)
				c.paused[host] = true
			}
		case revive:
			for _, host := range s.hosts {
				c.revive(host)
			}
			c.exchange()
		case replace:
			for i, host := range s.hosts {
				c.replace(host, s.crash && i == 0)
			}
		case wait:
			time.Sleep(s.time)
		case verify:
			c.stopClients()
			if violations := c.verify(); len(violations) > 0 {
				return violations
			}
			c.stopClients = c.workload.start()
		}
		c.occurred[string(s.action)]++
	}
	c.stopClients()
	c.t.Log("steps:\n" + strings.Join(c.timeline, "\n"))
	return nil
}

// newName returns an unused node name that ends with the number of the host.
func (c *cluster) newName(host int) string { return fmt.Sprintf("n%dh%d", len(c.started), host) }

// start starts a daemon. Every host is a seed, so any partition can heal.
func (c *cluster) start(host int, name string) {
	var seeds []string
	for seed := range hosts {
		seeds = append(seeds, c.network.ip(seed)+":7946")
	}
	d := &daemon{process: process{name, len(c.started)}}
	http := fmt.Sprint(c.network.ip(host), ":", 8000+d.start)
	d.url = "http://" + http
	cmd := c.network.hosts[host].Enter(c.kv, "-name", name, "-data", filepath.Join(c.dir, name),
		"-bind", seeds[host], "-join", strings.Join(seeds, ","), "-http", http,
		"-key", "plain", "-access", "anyone",
		"-remove-after", "1s", "-report-interval", "100ms")
	d.child = proctest.Start(c.t, d.String(), cmd)
	c.t.Cleanup(c.logStatuses) // runs before any daemon is killed
	c.started = append(c.started, d)
	c.daemons[host].Store(d)
}

func (c *cluster) signal(host int, signal syscall.Signal) {
	c.daemons[host].Load().child.Signal(signal)
}

// end signals daemons, and waits until they have exited.
func (c *cluster) end(signal syscall.Signal, hosts ...int) {
	for _, host := range hosts {
		d := c.daemons[host].Load()
		c.countResyncs(d)
		d.ending = true
	}
	for _, host := range hosts {
		c.signal(host, signal)
	}
	for _, host := range hosts {
		d := c.daemons[host].Load()
		select {
		case <-d.child.Exited:
		case <-time.After(waitTimeout):
			c.t.Fatalf("%s did not exit after the signal %q", d, signal)
		}
		// Status 1 reports a failed handoff, which a partition or a pause can cause.
		if code := d.child.Cmd.ProcessState.ExitCode(); code > 1 || code < 0 && signal != syscall.SIGKILL {
			c.t.Fatalf("%s ended with %s", d, d.child.Cmd.ProcessState)
		}
	}
}

func (c *cluster) revive(host int) {
	if c.paused[host] {
		c.signal(host, syscall.SIGCONT)
		c.paused[host] = false
	} else {
		c.start(host, c.daemons[host].Load().node)
	}
}

// replace ends a host's node for good, and waits until its successor is ready, as a rolling
// deployment does. So a confirmed write never loses both of its copies.
func (c *cluster) replace(host int, crash bool) {
	signal := syscall.SIGTERM
	if crash {
		signal = syscall.SIGKILL
	}
	c.end(signal, host)
	c.history.record(event{kind: discarded, at: c.daemons[host].Load().process})
	c.start(host, c.newName(host))
	c.exchange()
	c.await("the replacement to be ready", func() error {
		_, err := c.daemons[host].Load().call("GET", "/readyz")
		return err
	})
}

// running returns the daemons that are neither ended nor paused, by the side of the partition.
func (c *cluster) running() map[int][]*daemon {
	sides := map[int][]*daemon{}
	for host, side := range c.sides {
		if d := c.daemons[host].Load(); !d.ending && !c.paused[host] {
			sides[side] = append(sides[side], d)
		}
	}
	return sides
}

// exchange waits until the running daemons on each side have each other's updates, including a new
// write of each. It compares version vectors, because a daemon without a majority may be unable to
// serve reads or to confirm writes.
//
// Every step that connects daemons ends with it, which checks that they do find each other. It also
// keeps the run clear of a documented way to lose a write, in which nodes hear that an incarnation
// has ended, and are cut off before they get its writes (W2 in gossip/design/exceptions.md).
func (c *cluster) exchange() {
	for _, side := range c.running() {
		targets := map[*daemon]vector{}
		for _, d := range side {
			c.await("a daemon to accept a write", func() error {
				if _, err := d.call("PUT", "/v1/kv/marker"); err != nil {
					return err
				}
				s, err := d.status()
				targets[d] = s.Vector
				return err
			})
		}
		c.await("the daemons on one side to exchange updates", func() error { return reached(targets) })
	}
}

// reached returns an error unless each daemon has the updates that the others had earlier. It
// ignores replicas that their holder has pruned since.
func reached(earlier map[*daemon]vector) error {
	now := map[*daemon]vector{}
	for d := range earlier {
		s, err := d.status()
		if err != nil {
			return err
		}
		now[d] = s.Vector
	}
	for from, versions := range earlier {
		for replica, version := range versions {
			for to := range now {
				if want := min(version, now[from][replica]); now[to][replica] < want {
					return fmt.Errorf("%s has %s up to version %d, but %s only up to %d", from, replica, want, to, now[to][replica])
				}
			}
		}
	}
	return nil
}

// awaitCollection waits until some daemon has collected or reserved clearly more tombstones than it
// had at the start of the wait. Daemons on other sides cannot have received the additional ones.
func (c *cluster) awaitCollection(limit time.Duration) {
	const margin = 20
	before := map[*daemon]int{}
	err := c.poll(limit, func() error {
		for host := range hosts {
			d := c.daemons[host].Load()
			s, err := d.status()
			if err != nil {
				return err
			}
			if n, ok := before[d]; !ok {
				before[d] = s.Collection.Collected + s.Spaces.KV.Tombstones
			} else if s.Collection.Collected+s.Collection.Reserve.Tombstones > n+margin {
				return nil
			}
		}
		return errors.New("too few tombstones were collected")
	})
	if err == nil {
		c.occurred[collectedInPartition]++
	}
}

// probePartition writes a key on one side. It returns a function that fails the test if the key has
// crossed the partition.
func (c *cluster) probePartition() func() {
	path := fmt.Sprint("/v1/kv/probe-", len(c.timeline))
	c.await("a write", func() error {
		_, err := c.daemons[0].Load().call("PUT", path)
		return err
	})
	return func() {
		for host, side := range c.sides {
			if _, err := c.daemons[host].Load().call("GET", path); err == nil && side != c.sides[0] {
				c.t.Fatalf("a write crossed the partition from host 0 to host %d", host)
			}
		}
	}
}

// verify waits for the healed cluster to settle, and checks the history against its state.
func (c *cluster) verify() []violation {
	c.exchange()
	var final map[string]state
	unsettled := c.poll(waitTimeout, func() (err error) {
		final, err = c.settled()
		return err
	})
	if len(final) == hosts {
		if violations := check(c.history.all(), final); len(violations) > 0 {
			return violations
		}
	}
	if unsettled != nil {
		c.t.Fatalf("the cluster did not settle within %s: %v", waitTimeout, unsettled)
	}
	c.recordAgreement(final[c.daemons[0].Load().node])
	return nil
}

// settled returns the state of each node. It also returns an error unless all nodes are ready and
// clean, have collected all tombstones, and show the same keys.
func (c *cluster) settled() (map[string]state, error) {
	var problems []error
	states := map[string]state{}
	for host := range hosts {
		d := c.daemons[host].Load()
		_, unready := d.call("GET", "/readyz")
		s, err := d.status()
		tombstones := s.Spaces.KV.Tombstones
		if r := s.Collection.Reserve; len(r.Nodes) > 0 {
			tombstones -= r.Tombstones // for the daemons that were replaced
		}
		if err == nil && (!s.Clean || tombstones > 0) {
			err = fmt.Errorf("%s has the status %+v", d, s)
		}
		keys, unlisted := d.list()
		if unlisted == nil {
			states[d.node] = keys
		}
		if first := c.daemons[0].Load(); !maps.Equal(keys, states[first.node]) {
			problems = append(problems, fmt.Errorf("%s and %s show different keys", first, d))
		}
		problems = append(problems, unready, err, unlisted)
	}
	return states, errors.Join(problems...)
}

// recordAgreement records the state on which all nodes agree. No key may later revert to an older
// version, even if its writer never learned the outcome.
func (c *cluster) recordAgreement(agreed state) {
	begin := c.history.now()
	recorded := map[string]bool{}
	for _, e := range slices.Backward(c.history.all()) {
		if e.kind != discarded && e.kind != read && !recorded[e.key] {
			if recorded[e.key] = true; e.kind != converged || e.version != agreed[e.key] {
				c.history.record(event{kind: converged, begin: begin, key: e.key, version: agreed[e.key]})
			}
		}
	}
}

// await waits until f returns nil, and fails the test if that takes too long.
func (c *cluster) await(what string, f func() error) {
	if err := c.poll(waitTimeout, f); err != nil {
		c.t.Fatalf("waited %s for %s: %v", waitTimeout, what, err)
	}
}

// poll calls f until it returns nil or the time is up, and returns its last result. It fails the
// test if a daemon exits by itself.
func (c *cluster) poll(limit time.Duration, f func() error) error {
	for deadline := time.Now().Add(limit); ; time.Sleep(100 * time.Millisecond) {
		for _, d := range c.started {
			if !d.ending && d.child.HasExited() {
				c.t.Fatalf("%s ended by itself with %s", d, d.child.Cmd.ProcessState)
			}
		}
		if err := f(); err == nil || time.Now().After(deadline) {
			return err
		}
	}
}

// countResyncs adds a running daemon's resyncs to the counts. Call it once, at the daemon's end.
func (c *cluster) countResyncs(d *daemon) {
	if s, err := d.status(); err == nil {
		c.occurred[resynced] += s.Collection.Resets
	}
}

// counts returns how often each action and each notable event occurred. Call it once, after run.
func (c *cluster) counts() map[string]int {
	for host := range hosts {
		c.countResyncs(c.daemons[host].Load())
	}
	keys := map[string][]event{}
	for _, e := range c.history.all() {
		keys[e.key] = append(keys[e.key], e)
		switch {
		case e.kind == unknown:
			c.occurred[unknownWrite]++
		case e.kind == confirmed && e.version == absent:
			c.occurred[confirmedDelete]++
		case e.kind == confirmed:
			c.occurred[confirmedPut]++
		}
	}
	for _, events := range keys {
		if len(newKeyHistory(events).deletedAt()) > 1 { // one may be the deleting process
			c.occurred[observedDelete]++
		}
	}
	return c.occurred
}

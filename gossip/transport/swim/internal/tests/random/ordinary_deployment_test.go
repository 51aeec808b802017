//go:build long

package random

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net/netip"
	"path/filepath"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/swim"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/swim/internal/testhook"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

const (
	removeAfter  = 10 * time.Minute // the default of Config.RemoveAfter
	leaveTimeout = 20 * time.Second
	readyTimeout = 30 * time.Second // how long a rollout waits for a server before it stalls
)

// A setup holds the choices that every user must make.
type setup struct {
	size       int
	stored     bool // all servers have Config.Dir
	someStored byte // otherwise, machine i has one if bit i%8 is set
	hasService bool // the only seed is a name for all running servers; see ordinary_seeds_test.go
	autoscaled bool // each process has a new name
	spaces     int  // the number of spaces for rows; the default is 1
}

// A release is a version of the service's configuration.
type release string

const (
	goodRelease release = "good"
	wrongNames  release = "wrong names" // the seeds have no DNS records
	wrongPort   release = "wrong port"  // the seeds refuse connections
	wrongKey    release = "wrong key"
	fenced      release = "fenced" // a firewall refuses all traffic with other releases
)

var badReleases = []release{wrongNames, wrongPort, wrongKey, fenced}

// isolates reports whether the servers of a release can talk only to each other.
func (r release) isolates() bool { return r == wrongKey || r == fenced }

// A machine is a node's name, address, and directory. It runs one server at a time.
type machine struct {
	name   string
	addr   netip.AddrPort
	dir    string
	server *server // the latest one
	gone   bool    // it will run no further server

	hasData bool // its directory has been synced
}

// A phase is a stage in the life of a server.
type phase int

const (
	starting phase = iota // Synced has not returned
	serving
	leaving
	stopped
)

// A server is one process of a user's service.
type server struct {
	machine *machine
	release release
	host    *host
	phase   phase
	node    *gossip.Node // nil until Start has returned
	data    model.Map[string]
	table   table
	cancel  context.CancelFunc // interrupts Start and Synced
	stopErr error              // the result of the call that stopped it

	hasResolved bool // DNS has worked at some time since it started
	isAtLimit   bool // see avoidLimits

	agreed bool    // it was running when all servers last agreed, and has not been removed since
	left   bool    // all other servers could see it leave
	island *island // nil until it is synced
}

func (s *server) String() string { return s.machine.name }

// livePeers returns the names of the other members that s lists as live.
func (s *server) livePeers() (names []string) {
	for _, m := range s.node.Members() {
		if isLive(m) && !m.Self {
			names = append(names, m.Name)
		}
	}
	return names
}

// A deployment runs the servers of a service, and causes faults. It makes no random choices. Only
// the test's goroutine uses it: slow calls run in the background, and report back through results.
type deployment struct {
	setup
	t        *testing.T
	history  *history
	net      *network
	dir      string
	oracle   *outcomes
	machines []*machine
	servers  []*server // including those that have stopped

	devices     []*device // those of the current absence
	deviceCount int

	release  release // of the servers that start from now on
	seeds    []*machine
	records  atomic.Pointer[dnsRecords] // nil while DNS fails
	dnsFails bool
	cutOff   map[string]bool // the machines on the far side of the partition

	pending int         // background calls that have not reported
	results chan func() // what they report
	onStep  func()      // runs once per second
}

func newDeployment(t *testing.T, seed uint64, s setup) *deployment {
	s.spaces = max(s.spaces, 1)
	d := &deployment{
		setup:   s,
		release: goodRelease,
		t:       t,
		history: &history{begin: time.Now()},
		net:     newNetwork(seed),
		dir:     t.TempDir(),
		results: make(chan func()),
		onStep:  func() {},
	}
	d.oracle = newOutcomes(d)
	d.history.notef("%+v", s)

	for range s.size {
		d.addMachine(false)
	}
	d.seeds = d.machines[:seedCount:seedCount]
	return d
}

// background runs a slow call, and later runs the function that it returns on the test's goroutine.
func (d *deployment) background(call func() func()) {
	d.pending++
	go func() { d.results <- call() }()
}

// call makes a slow call, and returns its result. The deployment keeps running meanwhile.
func (d *deployment) call(timeout time.Duration, f func(context.Context) error) (err error) {
	isDone := false
	d.background(func() func() {
		ctx, cancel := context.WithTimeout(context.Background(), timeout)
		defer cancel()
		result := f(ctx)
		return func() {
			err = result
			isDone = true
		}
	})
	if !d.waitUntil(2*timeout, func() bool { return isDone }) {
		d.t.Fatalf("a call with a timeout of %v does not return", timeout)
	}
	return err
}

// wait lets time pass, and handles the results of background calls as they arrive.
func (d *deployment) wait(duration time.Duration) {
	for range max(duration/time.Second, 1) {
		d.pass(time.Second)
		d.onStep()
	}
}

// pass is like wait, but takes any duration, and the client makes no calls.
func (d *deployment) pass(duration time.Duration) {
	for end := time.After(duration); end != nil; {
		d.avoidLimits()
		select {
		case handle := <-d.results:
			d.pending--
			handle()
		case <-end:
			end = nil
		}
	}
}

// waitUntil waits for a condition, and reports whether it came true within the timeout.
func (d *deployment) waitUntil(timeout time.Duration, cond func() bool) bool {
	for deadline := time.Now().Add(timeout); !cond(); d.wait(time.Second) {
		if time.Now().After(deadline) {
			return false
		}
	}
	return true
}

// in returns the servers that are in one of the given phases.
func (d *deployment) in(phases ...phase) []*server {
	return slices.DeleteFunc(slices.Clone(d.servers), func(s *server) bool { return !slices.Contains(phases, s.phase) })
}

// servingOn returns the synced servers on one side of the partition.
func (d *deployment) servingOn(isCutOff bool) []*server {
	return slices.DeleteFunc(d.in(serving), func(s *server) bool { return d.cutOff[s.machine.name] != isCutOff })
}

// onSameSide reports whether no partition separates two machines.
func (d *deployment) onSameSide(a, b *machine) bool { return d.cutOff[a.name] == d.cutOff[b.name] }

// reaches reports whether no partition, firewall, or key separates two servers.
func (d *deployment) reaches(a, b *server) bool {
	isIsolated := a.release != b.release && (a.release.isolates() || b.release.isolates())
	return !isIsolated && d.onSameSide(a.machine, b.machine)
}

// addMachine adds a machine on one side of the partition, if there is one.
func (d *deployment) addMachine(isCutOff bool) *machine {
	m := &machine{name: fmt.Sprint("n", len(d.machines)), addr: d.net.newAddr()}
	if d.stored || d.someStored&(1<<(len(d.machines)%8)) != 0 {
		m.dir = filepath.Join(d.dir, m.name)
	}
	d.machines = append(d.machines, m)

	if isCutOff {
		d.partition(m)
	}
	return m
}

// partition moves machines to the far side of the partition.
func (d *deployment) partition(machines ...*machine) {
	side := map[string]bool{}
	maps.Copy(side, d.cutOff)
	for _, m := range machines {
		side[m.name] = true
	}
	d.history.notef("%v are cut off", slices.Sorted(maps.Keys(side)))
	d.setSides(side)
}

func (d *deployment) heal() {
	if d.cutOff != nil {
		d.history.notef("the partition ends")
		d.setSides(nil)
	}
}

func (d *deployment) setSides(cutOff map[string]bool) {
	d.cutOff = cutOff
	d.net.change(func() { d.net.cutOff = cutOff })
}

func (d *deployment) setRelease(r release) {
	if r != d.release {
		d.history.notef("the release is now %q", r)
	}
	d.release = r
}

// start starts servers at the same time, and does not wait for them.
func (d *deployment) start(machines ...*machine) (started []*server) {
	for _, m := range machines {
		d.history.notef("%s starts", m.name)
		h := &host{net: d.net, name: m.name, onClose: func() {}, fenced: d.release == fenced}
		m.server = &server{machine: m, release: d.release, host: h, table: make(table, d.spaces)}
		started = append(started, m.server)
	}
	d.servers = append(d.servers, started...)
	d.updateDNS() // before any of them looks for the others

	for _, s := range started {
		ctx, cancel := context.WithCancel(d.t.Context())
		s.cancel = cancel
		d.background(func() func() {
			node, err := d.startNode(ctx, s)
			return func() { d.onStarted(ctx, s, node, err) }
		})
	}
	return started
}

// startNode starts a node with default settings. It starts the transport itself, as gossip.Start
// would, to connect it to the virtual network.
func (d *deployment) startNode(ctx context.Context, s *server) (*gossip.Node, error) {
	m := s.machine
	logger := slog.New(slog.DiscardHandler)
	if *historyFlag {
		logger = slog.New(slog.NewTextHandler(serverLog{d.history}, nil))
	}

	key := bytes.Repeat([]byte{7}, 32)
	if s.release == wrongKey {
		key[0]++
	}
	swimConfig := swim.Config{
		Name: m.name, Bind: m.addr.String(), Join: d.seedList(s.release), Key: key,
		Logger: logger.With("node", m.name),
	}
	hooks := testhook.HooksOf(&swimConfig)
	hooks.Listen = s.host.listen
	hooks.Dial = s.host.dial
	hooks.ResolveHost = d.resolve
	tr, err := swim.Start(ctx, swimConfig)
	if err != nil {
		return nil, err
	}

	return gossip.Start(context.Background(), gossip.Config{Name: m.name, Dir: m.dir, Transport: tr, Logger: logger})
}

// A serverLog adds log lines to a history.
type serverLog struct{ history *history }

func (l serverLog) Write(line []byte) (int, error) {
	_, text, _ := bytes.Cut(bytes.TrimSpace(line), []byte(" ")) // without the time
	l.history.notef("    %s", text)
	return len(line), nil
}

// onStarted attaches the data of a server whose Start has returned, and waits for its sync.
func (d *deployment) onStarted(ctx context.Context, s *server, node *gossip.Node, err error) {
	if err != nil {
		d.oracle.failf(failedCall, "Start of %s: %v", s, err)
		s.phase = stopped
		return
	}
	s.node = node
	fixture.Must(d.t, node.Attach("data", &s.data))
	fixture.Must(d.t, s.table.attachTo(node))

	d.background(func() func() {
		err := node.Synced(ctx)
		for errors.Is(err, gossip.ErrStalled) {
			d.history.notef("Synced of %s: %v", s, err)
			err = node.Synced(ctx)
		}
		return func() {
			if err == nil && s.phase == starting {
				s.phase = serving
				d.oracle.onSynced(s)
				s.machine.hasData = s.machine.dir != ""
			}
		}
	})
}

// awaitStart waits until Start has returned, because a server cannot be stopped before that.
func (d *deployment) awaitStart(s *server) {
	d.waitUntil(time.Minute, func() bool { return s.node != nil || s.phase == stopped })
}

// crash kills a server. If its machine is unplugged too, peers get no errors on their connections.
func (d *deployment) crash(s *server, unplug bool) {
	d.awaitStart(s)
	if s.phase == stopped {
		return
	}

	d.history.notef("%s crashes (unplugged: %t)", s, unplug)
	d.net.change(func() {
		s.host.killed = true
		s.host.unplugged = unplug
	})
	d.onStopped(s, byCrash, nil)
}

// An exit is a way to stop a server.
type exit string

const (
	byLeave        exit = "Leave"
	byClose        exit = "Close"
	byDecommission exit = "Decommission"
	byCrash        exit = "a crash"
)

// leave stops servers as on SIGTERM, all at the same time, and waits for them. A server whose
// machine is gone also gives up its directory.
func (d *deployment) leave(servers ...*server) {
	for _, s := range servers {
		d.awaitStart(s)
	}

	for _, s := range servers {
		if s.machine.gone && s.machine.dir != "" {
			d.beginStop(s, byDecommission)
		} else {
			d.beginStop(s, byLeave)
		}
	}
	d.awaitStops()
}

// beginStop makes a call that stops a server, and does not wait for it.
func (d *deployment) beginStop(s *server, how exit) {
	d.awaitStart(s)
	if s.phase == stopped {
		return
	}

	d.history.notef("%s calls %s (for good: %t)", s, how, s.machine.gone)
	s.phase = leaving
	d.background(func() func() {
		last, err := s.stop(how)
		return func() {
			d.history.notef("%s of %s returns %v", last, s, err)
			d.onStopped(s, last, err)
		}
	})
}

// stop stops the node, and returns the last call that it made, with its result. If Decommission
// leaves the node running, stop calls Leave, as the manual advises.
func (s *server) stop(how exit) (exit, error) {
	ctx, cancel := context.WithTimeout(context.Background(), leaveTimeout)
	defer cancel()

	switch how {
	case byClose:
		return how, s.node.Close()
	case byDecommission:
		err := s.node.Decommission(ctx)
		if s.node.Err() == nil {
			return s.stop(byLeave)
		}
		return how, err
	}
	return how, s.node.Leave(ctx)
}

func (d *deployment) awaitStops() {
	if !d.waitUntil(3*leaveTimeout, func() bool { return len(d.in(leaving)) == 0 }) {
		d.oracle.failf(failedCall, "%v are still leaving", d.in(leaving))
	}
}

func (d *deployment) onStopped(s *server, how exit, err error) {
	s.cancel()
	_ = s.node.Close() // it may have stopped already
	s.phase = stopped
	s.stopErr = err
	if how == byDecommission {
		s.machine.gone = true
	}
	d.updateDNS()
	d.oracle.onStopped(s, how, err)
}

// awaitSync waits for the sync of servers, as an orchestrator waits for readiness. It reports
// whether all of them are ready.
func (d *deployment) awaitSync(servers ...*server) bool {
	d.waitUntil(readyTimeout, func() bool {
		return !slices.ContainsFunc(servers, func(s *server) bool { return s.phase == starting })
	})
	return !slices.ContainsFunc(servers, func(s *server) bool { return s.phase != serving })
}

// successorOf returns the machine for the process that replaces a stopped one.
func (d *deployment) successorOf(m *machine) *machine {
	if !d.autoscaled && !m.gone {
		return m
	}
	m.gone = true
	return d.addMachine(d.cutOff[m.name])
}

// close ends all servers, devices, and background calls.
func (d *deployment) close() {
	d.onStep = func() {}
	for _, dev := range d.devices {
		d.switchOff(dev, false)
	}
	for _, s := range d.servers {
		d.awaitStart(s)
	}

	d.net.change(func() {
		for _, s := range d.servers {
			s.host.killed = true
		}
	})
	for _, s := range d.servers {
		s.cancel()
		s.phase = stopped
		if s.node != nil {
			_ = s.node.Close()
		}
	}
	for ; d.pending > 0; d.pending-- {
		<-d.results
	}
}

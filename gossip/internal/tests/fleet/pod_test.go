//go:build long

package fleet

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/memnet"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

const (
	quotaBytes  = 10_000
	dataBytes   = 200_000           // the size of the data that the cluster starts with
	slowLine    = 8 * dataBytes / 5 // in bits per second; a catch-up takes five seconds
	gracePeriod = 25 * time.Second
)

// A fleet is a set of pods. Its methods are safe for concurrent use.
type fleet struct {
	t      *testing.T
	net    *memnet.Network
	log    *slog.Logger
	oracle oracle
	tasks  sync.WaitGroup

	timeout  time.Duration // Config.RemoveAfter, and Config.ExcludeAfter if excludes is set
	excludes bool
	slow     bool // pods catch up on a slow line

	mu   sync.Mutex
	rand *rand.Rand
	all  []*pod // oldest first, including those that have stopped
}

// A pod is one process.
type pod struct {
	*gossip.Node
	name string
	line *line

	records  model.Map[string] // see oracle
	sessions model.Map[string] // values that are renewed, and then expire
	limited  model.Map[string] // has a quota

	answered atomic.Bool // a call of Synced has returned
	ready    atomic.Bool // one has returned nil
	stopping atomic.Bool // it takes no more requests
	stopped  atomic.Bool // its data is gone
}

func (p *pod) isRunning() bool { return !p.stopping.Load() }
func (p *pod) isServing() bool { return p.isRunning() && p.ready.Load() }
func (p *pod) hasData() bool   { return !p.stopped.Load() }

// A line lets a process fall silent before the network reports anything.
type line struct {
	*memnet.Endpoint
	silent atomic.Bool
}

func (l *line) Send(to string, ch transport.Channel, msg []byte) error {
	if l.silent.Load() {
		return nil
	}
	return l.Endpoint.Send(to, ch, msg)
}

// pods returns the pods that meet a condition, oldest first.
func (f *fleet) pods(cond func(*pod) bool) []*pod {
	f.mu.Lock()
	defer f.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(f.all), func(p *pod) bool { return !cond(p) })
}

func (f *fleet) running() []*pod { return f.pods((*pod).isRunning) }

func (f *fleet) intN(n int) int {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.rand.IntN(n)
}

// between returns a random number of milliseconds from lo to hi.
func (f *fleet) between(lo, hi time.Duration) time.Duration {
	steps := int((hi - lo).Milliseconds())
	return lo + time.Duration(f.intN(steps+1))*time.Millisecond
}

// start starts a pod with a new name, and does not wait until it is ready.
func (f *fleet) start() *pod {
	p := &pod{name: fmt.Sprintf("web-%08x", f.intN(1<<30))}
	if f.slow {
		f.net.SetBandwidth(p.name, slowLine)
	}
	endpoint, err := f.net.Join(p.name)
	fixture.Must(f.t, err)
	p.line = &line{Endpoint: endpoint}
	cfg := gossip.Config{
		Name: p.name, Transport: p.line, Seed: int64(1 + f.intN(1<<30)),
		RemoveAfter: f.timeout, Logger: f.log.With("pod", p.name),
	}
	if f.excludes {
		cfg.ExcludeAfter = f.timeout
	}
	p.Node, err = gossip.Start(f.t.Context(), cfg)
	fixture.Must(f.t, err)
	fixture.Must(f.t, p.Attach("records", &p.records))
	fixture.Must(f.t, p.Attach("sessions", &p.sessions))
	fixture.Must(f.t, p.AttachWith("limited", &p.limited, gossip.SpaceConfig{MaxBytes: quotaBytes}))
	f.log.Info("START", "pod", p.name)

	f.mu.Lock()
	defer f.mu.Unlock()
	f.all = append(f.all, p)
	f.tasks.Go(func() { f.becomeReady(p) })
	return p
}

// becomeReady calls Synced, without a deadline, until it succeeds or the pod stops.
func (f *fleet) becomeReady(p *pod) {
	for p.Err() == nil {
		err := p.Synced(context.Background())
		f.log.Info("SYNCED", "pod", p.name, "error", err)
		p.answered.Store(true)
		if err == nil {
			f.net.SetBandwidth(p.name, 0)
			p.ready.Store(true)
			return
		}
		time.Sleep(5 * time.Second)
	}
}

// kill ends a process without notice. The others see it as failed five to seven seconds later.
func (f *fleet) kill(p *pod) {
	f.log.Info("KILL", "pod", p.name)
	p.stopping.Store(true)
	p.line.silent.Store(true)
	p.stopped.Store(true)
	f.oracle.noteLoss(p, f.pods((*pod).hasData))
	f.tasks.Go(func() {
		time.Sleep(f.between(3*time.Second, 5*time.Second))
		f.net.Crash(p.name)
		p.Close()
	})
}

// leave ends a process with Leave, and gives it enough time.
func (f *fleet) leave(p *pod) {
	if err := f.leaveWithin(p, gracePeriod); errors.Is(err, gossip.ErrNotHandedOver) {
		f.t.Errorf("%s: Leave: %v", p.name, err)
	}
}

// leaveLate ends a process with a Leave that has too little time to hand off its last write.
func (f *fleet) leaveLate(p *pod) {
	f.check(p, "Set", f.oracle.create(f.t.Context(), p, 100))
	f.leaveWithin(p, f.between(0, time.Millisecond))
}

func (f *fleet) leaveWithin(p *pod, timeout time.Duration) error {
	p.stopping.Store(true)
	err := f.within(timeout, p.Leave)
	f.log.Info("LEFT", "pod", p.name, "error", err)
	p.stopped.Store(true)
	if errors.Is(err, gossip.ErrNotHandedOver) {
		f.oracle.noteLoss(p, f.pods((*pod).hasData))
	}
	return err
}

func (f *fleet) within(timeout time.Duration, call func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(f.t.Context(), timeout)
	defer cancel()
	return call(ctx)
}

// check reports the error of a call.
func (f *fleet) check(p *pod, call string, err error) {
	f.t.Helper()
	if err != nil {
		f.t.Errorf("%s: %s: %v", p.name, call, err)
	}
}

func (f *fleet) close() {
	for _, p := range f.pods((*pod).hasData) {
		fixture.Crash(p.Node)
	}
	f.tasks.Wait()
}

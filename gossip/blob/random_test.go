//go:build long || race

// CI runs these tests only with the race detector.

package blob_test

import (
	"bytes"
	"cmp"
	"flag"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/blob"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/memnet"
)

var (
	firstFlag = flag.Uint64("first", 1, "first seed of TestRandomBlobs")
	seedsFlag = flag.Uint64("seeds", 2, "number of seeds for TestRandomBlobs")
)

const (
	randomSteps = 50
	stepTime    = 3 * time.Second // enough for a write to reach all connected nodes
	quickRepair = 2 * time.Second
	settleTime  = 70 * quickRepair // a scan, and the repairs that follow it
)

// TestRandomBlobs mixes calls with faults; see oracle. A seed does not fix the order of goroutines, so a replay
// may take several attempts.
func TestRandomBlobs(t *testing.T) {
	for seed := *firstFlag; seed < *firstFlag+*seedsFlag; seed++ {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			inCluster(t, func(t *testing.T, c *cluster) {
				s := &scenario{t: t, c: c, rand: rand.New(rand.NewPCG(seed, 0)), writing: make(chan struct{})}
				defer func() {
					if t.Failed() {
						t.Logf("steps:\n%sreplay: go test -tags long ./gossip/blob -run TestRandomBlobs -first %d -seeds 1", &s.trace, seed)
					}
				}()
				s.setUp()
				for range randomSteps {
					s.step()
				}
				s.settle()
			})
		})
	}
}

// A machine is the part of a node that outlasts its process.
type machine struct {
	name, zone       string
	blobDir, nodeDir string // nodeDir may be empty
	quota            int64
	proc             *process // nil while the machine is down
	cutOff, vanished bool
	readOnly, full   atomic.Bool
}

func (m *machine) String() string { return m.name }

func (m *machine) reaches(to *machine) bool {
	return m.proc != nil && to.proc != nil && m.cutOff == to.cutOff
}

// diskPath returns the current location of the store's files.
func (m *machine) diskPath() string {
	if m.vanished {
		return m.blobDir + ".away"
	}
	return m.blobDir
}

// A scenario is one run of TestRandomBlobs.
type scenario struct {
	t       *testing.T
	c       *cluster
	rand    *rand.Rand
	oracle  oracle
	writing chan struct{} // signals a write to any copy
	trace   strings.Builder
}

func oneOf[T any](r *rand.Rand, all ...T) T { return all[r.IntN(len(all))] }

func (s *scenario) logf(format string, args ...any) { fmt.Fprintf(&s.trace, format+"\n", args...) }

func (s *scenario) anyName() string { return oneOf(s.rand, "u", "v", "w", "x", "y", "z") }

func (s *scenario) millis(limit int) time.Duration {
	return time.Duration(s.rand.IntN(limit)) * time.Millisecond
}

func (s *scenario) setUp() {
	s.oracle.allowed = map[string][]*pinWrite{}
	s.c.net.SetFaults(memnet.Faults{MinDelay: time.Millisecond, MaxDelay: 10 * time.Millisecond})
	zones, durable, limited := 1+s.rand.IntN(3), oneOf(s.rand, 0, 0.5, 1), oneOf(s.rand, 0, 0.5, 1)
	for i := range 3 + s.rand.IntN(3) {
		m := &machine{name: fmt.Sprint("n", i), zone: fmt.Sprint("z", i%zones), blobDir: s.t.TempDir()}
		if s.rand.Float64() < durable {
			m.nodeDir = s.t.TempDir()
		}
		if s.rand.Float64() < limited {
			m.quota = oneOf[int64](s.rand, 2000, 3000, 5000, mib+3000)
		}
		s.oracle.machines = append(s.oracle.machines, m)
		s.start(m)
	}
	s.c.awaitStores()
}

func (s *scenario) step() {
	m := oneOf(s.rand, s.oracle.machines...)
	switch n := s.rand.IntN(100); {
	case m.proc == nil:
		s.start(m)
	case n < 35 || s.oracle.samples == nil:
		s.put(m)
	case n < 43:
		s.pin(m, "Pin", s.recentSample())
	case n < 49:
		w := s.oracle.begin(m, s.anyName(), nil, 0)
		err := m.proc.Unpin(within(s.t, stepTime), w.name)
		s.logf("%v: Unpin %s: %v", m, w.name, err)
		s.oracle.unpinned(m, w, err)
	case n < 56:
		s.get(m, s.recentSample())
	case n < 63:
		s.stop(m)
	case n < 65:
		s.forAll(s.stop)
		s.forAll(s.start)
	case n < 71:
		s.leave(m)
	case n < 76:
		s.partition(0.4)
	case n < 82:
		s.partition(0)
	case n < 87:
		s.forAll(s.fixDisk)
	default:
		s.breakDisk(m)
	}
	s.wait(stepTime)
}

func (s *scenario) forAll(f func(*machine)) {
	for _, m := range s.oracle.machines {
		f(m)
	}
}

func (s *scenario) wait(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
	s.oracle.gossiped()
	fixture.Must(s.t, s.oracle.checkKept())
}

// settle ends all faults and quotas, and checks that the cluster recovers.
func (s *scenario) settle() {
	s.logf("the faults end")
	s.partition(0)
	s.forAll(s.fixDisk)
	s.forAll(s.start)
	s.forAll(func(m *machine) {
		if m.quota != 0 {
			s.wait(stepTime)
			s.stop(m)
			m.quota = 0
			s.start(m)
		}
	})
	s.wait(settleTime)
	s.forAll(func(m *machine) { fixture.Must(s.t, s.oracle.checkSettled(m.proc)) })
	reader := oneOf(s.rand, s.oracle.machines...).proc
	for name, pin := range reader.Pins() { // last, because reading adds copies
		for _, b := range s.oracle.samples {
			if b.ref == pin.Ref && len(s.oracle.holders(b)) > 0 {
				reader.mustReadName(name, b.data())
			}
		}
	}
}

func (s *scenario) start(m *machine) {
	if m.proc != nil {
		return
	}
	s.logf("%v: start in %s, quota %d, durable %t", m, m.zone, m.quota, m.nodeDir != "")
	s.fixDisk(m)
	s.c.dirs[m.name] = m.blobDir
	s.c.options = []fixture.Option{func(c *gossip.Config) { c.Dir, c.Zone, c.JoinTimeout = m.nodeDir, m.zone, time.Second }}
	m.proc = s.c.start(m.name, maxBytes(m.quota), keepBriefly, func(c *blob.Config) { c.RepairInterval = quickRepair })
	synctest.Wait()
	m.proc.Intercept(func() error { return errorIf(&m.readOnly, syscall.EROFS) }, func() error {
		select {
		case s.writing <- struct{}{}:
		default:
		}
		return errorIf(&m.full, syscall.ENOSPC)
	})
}

func errorIf(condition *atomic.Bool, err error) error {
	if condition.Load() {
		return err
	}
	return nil
}

func (s *scenario) stop(m *machine) {
	if m.proc == nil {
		return
	}
	s.logf("%v: stop", m)
	s.c.net.Crash(m.name)
	_, _ = m.proc.node.Close(), m.proc.Close() // the node may report the loss of its transport
	delete(s.c.procs, m.name)
	if m.proc = nil; m.nodeDir == "" {
		s.oracle.forget(m)
	}
}

func (s *scenario) recentSample() *sample {
	return oneOf(s.rand, s.oracle.samples[max(0, len(s.oracle.samples)-6):]...)
}

func (s *scenario) put(m *machine) {
	b, size := new(sample), 500+s.rand.IntN(1000)
	if s.rand.IntN(25) == 0 {
		size += mib
	}
	b.ref, b.file = storedForm(content(byte(len(s.oracle.samples)), size))
	s.oracle.samples = append(s.oracle.samples, b)
	s.pin(m, "Put", b)
}

// pin calls Put or Pin, and may interrupt it with a deadline or a crash.
func (s *scenario) pin(m *machine, method string, b *sample) {
	w, p, done := s.oracle.begin(m, s.anyName(), b, 1+s.rand.IntN(3)), m.proc, make(chan error, 1)
	ctx := within(s.t, oneOf(s.rand, s.millis(30), stepTime, stepTime, stepTime, stepTime))
	seen, _ := p.Lookup(w.name) // only for the trace
	go func() {
		if method == "Pin" {
			done <- p.Pin(ctx, w.name, b.ref, w.copies)
			return
		}
		_, err := p.Put(ctx, w.name, bytes.NewReader(b.data()), w.copies)
		done <- err
	}()
	if s.rand.IntN(5) == 0 {
		soon := within(s.t, s.millis(30))
		for range 1 + s.rand.IntN(15) {
			select {
			case <-s.writing:
			case <-soon.Done():
			}
		}
		s.stop(oneOf(s.rand, m, oneOf(s.rand, s.oracle.machines...)))
	}
	err := <-done
	s.logf("%v: %s %v over %.6s, now on %v: %v", m, method, w, seen.Ref, s.oracle.holders(b), err)
	fixture.Must(s.t, s.oracle.pinned(w, err))
}

// get reads a blob. It may fail during faults, but must not return other content.
func (s *scenario) get(m *machine, b *sample) {
	var got []byte
	r, err := m.proc.Get(within(s.t, stepTime), b.ref)
	if err == nil {
		got, err = io.ReadAll(r)
		err = cmp.Or(err, r.Close())
	}
	s.logf("%v: Get %.6s: %v", m, b.ref, err)
	if !bytes.HasPrefix(b.data(), got) || err == nil && len(got) != len(b.data()) {
		s.t.Fatalf("wrong content: %v read %d bytes of %v with error %v", m, len(got), b.ref, err)
	}
}

// leave removes a store or a node, and discards the directories that the call declares unneeded.
func (s *scenario) leave(m *machine) {
	ctx, method := within(s.t, 2*stepTime), oneOf(s.rand, "Node.Leave", "Store.Leave", "Decommission")
	var err error
	switch method {
	case "Node.Leave":
		err = m.proc.node.Leave(ctx)
	case "Store.Leave":
		err = m.proc.Leave(ctx)
	default:
		err = m.proc.node.Decommission(ctx)
	}
	s.logf("%v: %s: %v", m, method, err)
	if s.stop(m); err != nil || method == "Node.Leave" {
		return
	}
	m.blobDir, m.vanished = s.t.TempDir(), false
	if method == "Decommission" && m.nodeDir != "" {
		m.nodeDir = s.t.TempDir()
		s.oracle.forget(m)
	}
}

// partition moves each machine to the far side with the given probability.
func (s *scenario) partition(probability float64) {
	var far []string
	s.forAll(func(m *machine) {
		if m.cutOff = s.rand.Float64() < probability; m.cutOff {
			far = append(far, m.name)
		}
	})
	s.logf("cut off %v", far)
	s.c.net.Partition(far)
}

func (s *scenario) breakDisk(m *machine) {
	s.fixDisk(m)
	fault := oneOf(s.rand, "full", "read-only", "vanished", "lost", "damaged")
	if fault == "vanished" && !fixture.CanRemoveOpenFiles {
		fault = "read-only"
	}
	s.logf("%v: the disk is %s", m, fault)
	switch fault {
	case "full":
		m.full.Store(true)
	case "read-only":
		m.readOnly.Store(true)
	case "vanished":
		m.vanished = true
		fixture.Must(s.t, os.Rename(m.blobDir, m.diskPath()))
	case "lost":
		s.stop(m)
		s.oracle.destroy(func() { m.blobDir = s.t.TempDir() })
	default:
		s.oracle.destroy(func() { s.damage(m) })
	}
}

// damage flips a bit in, truncates, or removes some of a machine's copies.
func (s *scenario) damage(m *machine) {
	for _, b := range s.oracle.samples {
		path, offset := filepath.Join(m.blobDir, b.ref.String()+".data"), s.rand.IntN(len(b.file))
		switch kind := s.rand.IntN(5); {
		case !slices.Contains(s.oracle.holders(b), m):
		case kind < 2:
			s.c.flip(m.name, b.ref, offset)
		case kind == 2:
			fixture.Must(s.t, os.Truncate(path, int64(offset)))
		case kind == 3 && fixture.CanRemoveOpenFiles:
			fixture.Must(s.t, os.Remove(path))
		}
	}
}

func (s *scenario) fixDisk(m *machine) {
	if full, readOnly := m.full.Swap(false), m.readOnly.Swap(false); full || readOnly || m.vanished {
		s.logf("%v: the disk works again", m)
	}
	if m.vanished {
		fixture.Must(s.t, os.Rename(m.diskPath(), m.blobDir))
		m.vanished = false
	}
}

//go:build long

package engine_test

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/store/record"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/message"
)

// This file tests names that have had many incarnations.

const restartsPerYear = 365 * 24 * 60

// pastEpoch returns the epoch of the i-th run of a job that ran every minute, long ago.
func pastEpoch(i int) uint64 { return 1<<40 + 60_000*uint64(i) }

// pastRuns returns the retirement of the job, for the runs with numbers in [from, to).
func pastRuns(from, to int) message.Retirement {
	t := message.Retirement{Node: "job", Gone: pastEpoch(to - 1), Final: 1}
	for i := from; i < to; i++ {
		t.Vanished = append(t.Vanished, pastEpoch(i))
		t.Prunings = append(t.Prunings, message.Pruning{Epoch: pastEpoch(i), Version: 1})
	}
	return t
}

// tellRetirement gives nodes a retirement, whose view they have agreed to.
func (w *world) tellRetirement(t message.Retirement, nodes ...*node) {
	w.t.Helper()
	for _, n := range nodes {
		n.e.AgreeTo(t.Proof)
		m := newMessage(message.Fin, 0)
		m.To = n.e.Self().Epoch
		m.Retired = []message.Retirement{t}
		if _, err := n.e.Step(w.now, m); err != nil {
			w.t.Fatal(err)
		}
	}
}

// A jobWorld has two members and a job, and counts the costs of the job's runs.
type jobWorld struct {
	*world
	sent    int    // the bytes that all nodes have sent
	listed  int    // the pruned epochs in them
	resyncs int    // the resyncs that they have granted
	log     []byte // the store of the first member
}

func newJobWorld(t testing.TB, past int) *jobWorld {
	cfg := collecting
	cfg.Persist = true
	w := &jobWorld{world: newWorld(t, 1, 2, cfg)}
	w.skipChecks = true // they would visit every epoch after every event
	w.add("job")
	w.announce()
	w.tellRetirement(pastRuns(0, past), w.nodes...)
	w.intercept = func(m *message.Message, d *delivery) bool {
		w.sent += len(d.bytes)
		if m.Kind == message.Ack && m.Cleaning {
			w.resyncs++
		}
		for _, t := range m.Retired {
			w.listed += len(t.Vanished)
		}
		return true
	}
	w.runJob(false)
	w.runJob(false)
	return w
}

func (w *jobWorld) store() {
	for i, n := range w.nodes {
		if c := n.e.Changes(); c != nil && i == 0 {
			w.log = new(record.Encoder).Append(w.log, c)
		}
	}
}

// runJob lets the job write, leave, and start again, with its state or empty.
func (w *jobWorld) runJob(empty bool) {
	job := w.nodes[2]
	w.mustWrite(job, "s", "last-start", w.now.String())
	w.until(time.Minute, "the previous run is pruned", func() bool { return w.equal() && w.maxVectorLen() == 1 })
	w.store()

	last := job.e.Self()
	job.e.Depart(w.now)
	w.until(time.Minute, "the job has departed", job.e.HasDeparted)
	w.store()

	if empty {
		job = w.restart(job, uint64(w.now.UnixMilli())+1)
		w.announce()
		job.e.Await(w.now)
	} else {
		job.e.Rejoin()
	}
	w.until(time.Minute, "the job is synced", func() bool {
		ok, _ := job.e.Synced(w.now)
		return ok && job.e.Self() != last && !job.e.IsJoining(w.now) && w.equal()
	})
}

// load returns an engine with the first member's store, after edit has seen each record.
func (w *jobWorld) load(edit func(*record.Changes)) *engine.Engine {
	w.store()
	e, err := engine.New(w.now, w.nodes[0].cfg)
	if err == nil {
		err = record.Decode(w.log, func(c *record.Changes) error {
			edit(c)
			return e.Restore(c)
		})
	}
	if err != nil {
		w.t.Fatal(err)
	}
	e.Restored(w.now)
	if err := e.Check(); err != nil {
		w.t.Fatal(err)
	}
	return e
}

// However long the list is, a restart sends and stores little, and costs no resync.
func TestRestartCostIsLevel(t *testing.T) {
	t.Parallel()
	const runs = 100
	for _, past := range []int{2000, 6000} { // 100 runs include a rewrite of either list
		w := newJobWorld(t, past)
		w.listed = 0
		stored := len(w.log)
		w.resyncs = 0
		for range runs {
			w.runJob(false)
		}

		if got := w.listed / runs; got > 40 {
			t.Errorf("after %d runs, one more sends %d epochs, want at most 40", past, got)
		}
		if got := (len(w.log) - stored) / runs; got > 1500 {
			t.Errorf("after %d runs, one more stores %d bytes, want at most 1500", past, got)
		}
		if w.resyncs > 0 {
			t.Errorf("after %d runs, further ones cost %d resyncs, want none", past, w.resyncs)
		}
	}
}

// BenchmarkRestart measures one run of a job. The time is that of all three nodes.
func BenchmarkRestart(b *testing.B) {
	for _, empty := range []bool{false, true} {
		for _, past := range []int{1000, 10_000, 100_000, restartsPerYear} {
			b.Run(fmt.Sprintf("empty=%t/past=%d", empty, past), func(b *testing.B) {
				w := newJobWorld(b, past)
				sent, stored := w.sent, len(w.log)
				for b.Loop() {
					w.runJob(empty)
				}
				b.ReportMetric(float64(w.sent-sent)/float64(b.N), "sent-B/op")
				b.ReportMetric(float64(len(w.log)-stored)/float64(b.N), "stored-B/op")
			})
		}
	}
}

// A store has the exact list. A reader that skips amendments, as release 0.13 does, has a floor in
// place of each pruning that it misses.
func TestStoreKeepsEveryPruning(t *testing.T) {
	t.Parallel()
	w := newJobWorld(t, 1100)
	floors := 0
	for run := range 40 {
		w.runJob(false)
		member := w.nodes[0].e
		if got := w.load(func(*record.Changes) {}); !reflect.DeepEqual(got.Retired(), member.Retired()) || got.Vector().Len() != 1 {
			t.Fatalf("run %d: the loaded state has other retirements than the member, or has pruned replicas in %v", run, got.Vector())
		}

		old := w.load(func(c *record.Changes) { c.Amended = nil })
		for _, p := range member.Retired()[0].Prunings {
			id := clock.Replica{Node: "job", Epoch: p.Epoch}
			hasFloor := old.Floors().Version(id) == p.Version
			if hasFloor == old.IsVanished(id) {
				t.Fatalf("run %d, without amendments: %v has a floor: %t, is pruned: %t; want one of both", run, id, hasFloor, old.IsVanished(id))
			}
			if hasFloor {
				floors++
			}
		}

		if run == 25 { // the member goes on from its store
			w.nodes[0].e = w.load(func(*record.Changes) {})
			w.nodes[0].models["s"] = newRegister()
			if err := w.nodes[0].e.Attach("s", w.nodes[0].models["s"]); err != nil {
				t.Fatal(err)
			}
			w.announce()
			w.converge(time.Minute)
		}
	}
	if floors == 0 {
		t.Error("no pruning was stored as an amendment")
	}
}

// A node fetches a list that exceeds a message, and little more of it than it lacks.
func TestLongListIsFetched(t *testing.T) {
	t.Parallel()
	const past = 3000
	bound := message.Retirement{Node: "job", Before: pastEpoch(0) - 1, Kept: []uint64{7}}
	for _, tt := range []struct {
		name      string
		has       message.Retirement
		maxListed int
	}{
		{"new node", message.Retirement{Node: "job"}, past + 100},
		{"lacks the newest", pastRuns(0, past-100), past / 4},
		{"lacks the oldest", pastRuns(1, past), 2*past + 100}, // a member also fetches the node's list
	} {
		t.Run(tt.name, func(t *testing.T) {
			cfg := collecting
			cfg.MaxUpdate, cfg.MaxStream = 1<<10, 8<<10
			w := newWorld(t, 1, 1, cfg)
			w.skipChecks = true
			w.tellRetirement(pastRuns(0, past), w.nodes[0])
			w.tellRetirement(bound, w.nodes[0])
			n := w.add("new")
			w.tellRetirement(tt.has, n)
			listed := 0
			w.intercept = func(m *message.Message, d *delivery) bool {
				for _, t := range m.Retired {
					listed += len(t.Vanished)
				}
				return true
			}
			w.announce()
			w.run(time.Minute)

			w.wantSameRecords(n, w.nodes[0])
			if got := n.e.Retired()[0]; len(got.Vanished) != past || got.Before != bound.Before || !slices.Equal(got.Kept, bound.Kept) {
				t.Errorf("the node has %d epochs and the bound %d except %v, want %d and %+v", len(got.Vanished), got.Before, got.Kept, past, bound)
			}
			if listed > tt.maxListed || !n.e.Clean() {
				t.Errorf("the nodes sent %d epochs, want at most %d; Clean = %t, want true", listed, tt.maxListed, n.e.Clean())
			}
		})
	}
}

// The cluster accepts the writes of an incarnation that it has never seen, although it has pruned
// thousands of later ones.
func TestUnseenIncarnationIsNotSealed(t *testing.T) {
	t.Parallel()
	w := newJobWorld(t, 2000)
	site := w.add("site")
	unseen := clock.Replica{Node: "job", Epoch: pastEpoch(3) + 1}
	inject(t, w.world, site, syn(1, entry(unseen, 1)))
	inject(t, w.world, site, fin(1, batch(unseen, updateOf(unseen, 1, "order"))))
	w.announce()
	w.converge(time.Minute)
	for _, n := range w.nodes {
		if n.models["s"].byKey["order"] == nil {
			t.Errorf("%s lacks the write of %v", n.name, unseen)
		}
	}
}

// At the limit, a running incarnation goes on writing, and the next one is refused.
func TestLimitOnIncarnations(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1, 0, collecting)
	w.skipChecks = true
	job := w.add("job")
	usage := func() engine.Limit {
		all := job.e.AppendLimits(nil)
		return all[slices.IndexFunc(all, func(l engine.Limit) bool { return l.Name == engine.LimitIncarnations })]
	}
	limit := usage().Max
	if warnsAt := limit * 8 / 10; warnsAt <= restartsPerYear {
		t.Errorf("the warning begins at %d incarnations, want more than the %d of a year", warnsAt, restartsPerYear)
	}

	w.tellRetirement(pastRuns(0, limit-1), job)
	w.mustWrite(job, "s", "k", "below the limit")
	w.tellRetirement(pastRuns(limit-1, limit), job)
	w.mustWrite(job, "s", "k", "still running")
	if got := usage(); got.Used != limit {
		t.Errorf("the usage is %+v, want the limit", got)
	}

	last := job.e.Self()
	job.e.Depart(w.now)
	job.e.Rejoin()
	w.until(time.Minute, "the job has restarted", func() bool { return job.e.Self() != last })
	if err := w.write(job, "s", "k", "refused"); err == nil || !strings.Contains(err.Error(), "start the node under a new name") {
		t.Errorf("Write at the limit = %v, want an error with the remedy", err)
	}
}

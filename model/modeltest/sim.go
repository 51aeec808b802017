package modeltest

import (
	"errors"
	"fmt"
	"iter"
	"math/bits"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// space is the space name of all updates.
const space = "modeltest"

// replicaIDs includes two incarnations of node b, to catch models that identify replicas by name
// alone.
var replicaIDs = [maxReplicas]clock.Replica{
	{Node: "a", Epoch: 1}, {Node: "b", Epoch: 1}, {Node: "b", Epoch: 2}, {Node: "c", Epoch: 1},
	{Node: "d", Epoch: 1}, {Node: "e", Epoch: 1}, {Node: "f", Epoch: 1}, {Node: "g", Epoch: 1},
}

// sim runs one history and checks the laws on its updates.
type sim[M model.Model] struct {
	cfg          Config[M]
	plan         plan
	tries        int // random orders tried per law
	rng          *rand.Rand
	oracle       M // stays empty; used only to call Supersedes
	replicas     []*replica[M]
	issued       []issued // all updates, in the order written
	byDot        map[clock.Dot]int
	expected     map[idSet]any // cache for expectedValue
	observations []observation
	current      *subject[M] // the model called last, for reporting a panic
	activity     string      // describes the calls in progress if current is nil
	failed       *Failure    // set by issue, which can return only an error
	trace        bool
	lines        []string
}

// replica is a writer: a model, and as much of a node as the laws need.
type replica[M model.Model] struct {
	subject *subject[M]
	id      clock.Replica
	index   int
	own     []int // IDs of its updates, indexed by version - 1
	known   [maxReplicas]int
	clock   clock.HLC
	now     time.Time
	written []int // IDs written in the current step

	twin *twin // makes the writes, if the replica runs the other version of an upgrade
}

// issued is an update and its relation to the other updates.
type issued struct {
	update       *model.Update // the original, which no model ever sees
	oracleCopy   *model.Update
	author       int
	supersedes   idSet
	supersededBy idSet
}

// observation is a replica's value after a step.
type observation struct {
	calls    []call
	retained idSet
	value    any
}

// runPlan runs one history and checks all laws. It reports a panic as a violation of Totality.
func runPlan[M model.Model](cfg Config[M], p plan, tries int, trace bool) (s *sim[M], f *Failure) {
	s = newSim(cfg, p, tries, trace)
	defer func() {
		if v := recover(); v != nil {
			f = failf(Totality, "panic: %v", v)
			if s.current != nil {
				f.Detail = s.describeCalls(s.current.calls) + "\n" + f.Detail
			} else if s.activity != "" {
				f.Detail = s.activity + "\n" + f.Detail
			}
		}
	}()
	return s, s.run()
}

func newSim[M model.Model](cfg Config[M], p plan, tries int, trace bool) *sim[M] {
	return &sim[M]{
		cfg: cfg, plan: p, tries: tries, trace: trace,
		rng:   rand.New(rand.NewPCG(mix(p.seed), 1)),
		byDot: make(map[clock.Dot]int), expected: make(map[idSet]any),
	}
}

func (s *sim[M]) run() *Failure {
	s.oracle = s.cfg.New()
	for i := range s.plan.replicas {
		sub, f := s.newSubject()
		if f != nil {
			return f
		}
		sub.host.self = replicaIDs[i]
		r := &replica[M]{subject: sub, id: replicaIDs[i], index: i}
		sub.host.next = func() clock.Version { return clock.Version(len(r.own) + 1) }
		if f := s.addTwin(r); f != nil {
			return f
		}
		s.replicas = append(s.replicas, r)
	}
	for _, st := range s.plan.steps {
		r := s.replicas[st.at]
		step := s.deliver
		if st.write {
			step = s.write
		}
		if f := step(r, st); f != nil {
			return f
		}
		v, f := s.value(r.subject)
		if f != nil {
			return f
		}
		s.observations = append(s.observations, observation{slices.Clip(r.subject.calls), r.subject.retained, v})
	}
	return s.checkLaws()
}

// write performs a write step and checks it with Config.Written.
func (s *sim[M]) write(r *replica[M], st step) *Failure {
	rng := rand.New(rand.NewPCG(mix(st.seed), 2))
	r.now = time.UnixMilli(st.millis)
	r.written = r.written[:0]
	if r.twin != nil {
		return s.writeAsTwin(r, rng)
	}

	err := s.cfg.write(rng, r.subject.model, &r.subject.host, func(d []model.Draft) error { return s.issue(r, d) })
	if s.failed != nil {
		return s.failed
	}
	if f := r.subject.host.check(); f != nil {
		return f
	}
	if err != nil && !errors.Is(err, errFull) {
		return failf(Writing, "%s\nWrite: %v", s.describeCalls(r.subject.calls), err)
	}
	if s.cfg.Written == nil || len(r.written) == 0 {
		return nil
	}
	updates := make([]*model.Update, len(r.written))
	for i, id := range r.written {
		updates[i] = clone(s.issued[id].update)
	}
	if err := s.cfg.Written(r.subject.model, updates); err != nil {
		return failf(Writing, "%s\nWritten: %v", s.describeCalls(r.subject.calls), err)
	}
	return r.subject.host.check()
}

// write makes a random write with m, whose host is h, and passes its drafts to issue.
func (c Config[M]) write(rng *rand.Rand, m M, h *host, issue func([]model.Draft) error) error {
	h.issue = issue
	defer func() { h.issue = nil }()

	useDrafts := c.Write == nil
	if c.Write != nil && c.Drafts != nil {
		useDrafts = rng.IntN(2) == 0
	}
	if !useDrafts {
		return c.Write(rng, m)
	}
	if drafts := c.Drafts(rng, m); len(drafts) > 0 {
		return issue(drafts)
	}
	return nil
}

// issue turns drafts into updates, as the engine does, and applies them to the writer's model. It
// stores any violation in s.failed.
func (s *sim[M]) issue(r *replica[M], drafts []model.Draft) error {
	if len(s.issued)+len(drafts) > maxUpdates {
		return errFull
	}
	updates := make([]*model.Update, len(drafts))
	for i, d := range drafts {
		u := d.Update(clock.Dot{Replica: r.id, Version: clock.Version(len(r.own) + 1)}, r.clock.Next(r.now), space)
		for _, dep := range d.Deps {
			if !s.knows(r, dep) {
				s.failed = failf(Writing, "%s\na draft depends on an update that its writer has not seen: %s", s.describeCalls(r.subject.calls), describe(u))
				return errMisuse
			}
		}
		id := len(s.issued)
		updates[i] = u
		r.own = append(r.own, id)
		r.written = append(r.written, id)
		r.known[r.index] = len(r.own)
		s.byDot[u.Dot] = id
		s.issued = append(s.issued, issued{update: clone(u), oracleCopy: clone(u), author: r.index})
		s.tracef("%s writes %s", s.describeWriter(r), describe(u))
		s.failed = s.recordOrder(id)
		if s.failed != nil {
			return errMisuse
		}
	}
	first := len(s.issued) - len(updates)
	for i, u := range updates {
		s.failed = s.apply(r.subject, first+i, u, applied)
		if s.failed != nil {
			return errMisuse
		}
	}
	return nil
}

// deliver applies one batch to r: the author's updates up to a version that the sender retains, and
// the superseded ones that st.lateMask selects.
func (s *sim[M]) deliver(r *replica[M], st step) *Failure {
	from := s.replicas[st.from]
	r.clock.Observe(from.clock.Last())
	var got, holes []string
	for r.known[st.author] < min(from.known[st.author], st.through) {
		id := s.replicas[st.author].own[r.known[st.author]]
		u := s.issued[id].update
		if slices.ContainsFunc(u.Deps.All(), func(d clock.Dot) bool { return !s.knows(r, d) }) {
			break
		}
		r.known[st.author]++
		if !from.subject.retained.has(id) && st.lateMask>>(u.Version%64)&1 == 0 {
			holes = append(holes, u.Dot.String())
			continue
		}
		got = append(got, u.Dot.String())
		if f := s.apply(r.subject, id, clone(u), applied); f != nil {
			s.tracef("%v receives from %v: %s", r.id, from.id, strings.Join(got, " "))
			return f
		}
	}
	if len(holes) > 0 {
		got = append(got, "and skips superseded "+strings.Join(holes, " "))
	}
	if len(got) > 0 {
		s.tracef("%v receives from %v: %s", r.id, from.id, strings.Join(got, " "))
	}
	return nil
}

func (s *sim[M]) knows(r *replica[M], d clock.Dot) bool {
	id, ok := s.byDot[d]
	return ok && clock.Version(r.known[s.issued[id].author]) >= d.Version
}

func (s *sim[M]) tracef(format string, args ...any) {
	if s.trace {
		s.lines = append(s.lines, fmt.Sprintf(format, args...))
	}
}

// idSet is a set of updates. An update's ID is its index in sim.issued.
type idSet uint64

func singleton(id int) idSet { return 1 << id }

func (s idSet) has(id int) bool { return s&singleton(id) != 0 }

func (s idSet) len() int { return bits.OnesCount64(uint64(s)) }

// all iterates in ascending order.
func (s idSet) all() iter.Seq[int] {
	return func(yield func(int) bool) {
		for ; s != 0; s &= s - 1 {
			if !yield(bits.TrailingZeros64(uint64(s))) {
				return
			}
		}
	}
}

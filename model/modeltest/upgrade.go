package modeltest

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// CheckUpgrade tests that two versions of a model can share a space during a rolling upgrade. It
// runs histories in which some replicas write with the old version, and the others with the new
// one. Each version must satisfy all laws on the updates of both, and together they must satisfy
// [Compatibility]. The versions may show different values.
//
// Both configurations should write the same few keys, and the new one should write each new format.
// Each version is checked with its own settings, such as Cases. Replicas must not be 1. Failures
// are reported as by [Check].
func CheckUpgrade[Old, New model.Model](t testing.TB, before Config[Old], after Config[New]) {
	t.Helper()
	report(t, RunUpgrade(before.withReplaySeed(), after.withReplaySeed()))
}

// RunUpgrade is like [CheckUpgrade], but returns the result as [Run] does.
func RunUpgrade[Old, New model.Model](before Config[Old], after Config[New]) error {
	if before.Replicas == 1 || after.Replicas == 1 {
		return errors.New("modeltest: Config.Replicas is 1, but an upgrade needs a replica for each version")
	}

	// Check each version alone first. That also rejects a version that never writes.
	if err := Run(before); err != nil {
		return oldVersion.annotate(err)
	}
	if err := Run(after); err != nil {
		return newVersion.annotate(err)
	}

	a := typeOf(before.New())
	b := typeOf(after.New())
	if a != "" && b != "" && a != b {
		return failf(Compatibility, "Type is %q in the old version and %q in the new one, so they cannot share a space", a, b)
	}

	before.other = after.asOther(newVersion)
	after.other = before.asOther(oldVersion)
	if err := Run(before); err != nil {
		return oldVersion.annotate(err)
	}
	return newVersion.annotate(Run(after))
}

// typeOf returns the type name of m, or "" if it has none.
func typeOf(m model.Model) string {
	if typed, ok := m.(model.Typed); ok {
		return typed.Type()
	}
	return ""
}

// A version is one side of an upgrade.
type version string

const (
	oldVersion version = "old version"
	newVersion version = "new version"
)

// versionOf returns the version that a replica runs. Node b's second incarnation has the new one.
func versionOf(replica int) version {
	if replica%2 == 0 {
		return newVersion
	}
	return oldVersion
}

// annotate adds v to the result of a run that checked it.
func (v version) annotate(err error) error {
	if err == nil {
		return nil
	}
	f, ok := errors.AsType[*Failure](err)
	if !ok {
		return fmt.Errorf("%w (in the %s)", err, v)
	}
	if f.Law != Compatibility {
		f.Detail = fmt.Sprintf("while checking the %s:\n%s", v, f.Detail)
	}
	return f
}

// An otherVersion is the version that a run does not check. It makes some of the writes.
type otherVersion struct {
	version version
	oracle  model.Model // stays empty; used only to call Supersedes
	newTwin func() (*twin, *Failure)
}

// A twin is a model of the other version. It gets the same updates as its replica's subject.
type twin struct {
	host    host
	write   func(rng *rand.Rand, issue func([]model.Draft) error) error
	applied int // how many of subject.given it has
}

// asOther returns c in the form that a run of the opposite version needs.
func (c Config[M]) asOther(v version) *otherVersion {
	newTwin := func() (*twin, *Failure) {
		m := c.New()
		t := new(twin)
		t.write = func(rng *rand.Rand, issue func([]model.Draft) error) error {
			return c.write(rng, m, &t.host, issue)
		}
		failure := t.host.bind(m)
		return t, failure
	}
	return &otherVersion{version: v, oracle: c.New(), newTwin: newTwin}
}

// addTwin gives r a twin if it runs the other version.
func (s *sim[M]) addTwin(r *replica[M]) *Failure {
	if s.cfg.other == nil || s.cfg.other.version != versionOf(r.index) {
		return nil
	}
	t, f := s.cfg.other.newTwin()
	t.host.self = r.id
	t.host.next = r.subject.host.next
	r.twin = t
	return f
}

// writeAsTwin performs a write step with the other version.
func (s *sim[M]) writeAsTwin(r *replica[M], rng *rand.Rand) *Failure {
	s.updateTwin(r)
	err := r.twin.write(rng, func(drafts []model.Draft) error {
		if err := s.issue(r, drafts); err != nil {
			return err
		}
		s.updateTwin(r) // the step may write again
		return nil
	})
	if s.failed != nil {
		return s.failed
	}

	f := r.twin.host.check()
	if f == nil && err != nil && !errors.Is(err, errFull) {
		f = failf(Writing, "Write: %v", err)
	}
	if f != nil {
		f.Detail = "the model of " + s.describeWriter(r) + "\n" + f.Detail
	}
	return f
}

// updateTwin applies the updates that r has received or written since the last call.
func (s *sim[M]) updateTwin(r *replica[M]) {
	s.current = nil
	s.activity = "the model of " + s.describeWriter(r)
	for _, g := range r.subject.given[r.twin.applied:] {
		r.twin.host.apply(clone(g.update))
	}
	r.twin.applied = len(r.subject.given)
}

// describeWriter formats r for a report.
func (s *sim[M]) describeWriter(r *replica[M]) string {
	if s.cfg.other == nil {
		return r.id.String()
	}
	return fmt.Sprintf("%v (%s)", r.id, versionOf(r.index))
}

// checkCompatibility compares how the versions of an upgrade order update id and the earlier ones.
func (s *sim[M]) checkCompatibility(id int) *Failure {
	if s.cfg.other == nil {
		return nil
	}
	s.current = nil
	s.activity = fmt.Sprintf("Supersedes of the %s", s.cfg.other.version)
	for earlier := range id {
		if f := s.checkSameWinner(id, earlier); f != nil {
			return f
		}
		if f := s.checkSameWinner(earlier, id); f != nil {
			return f
		}
	}
	s.activity = ""
	return nil
}

// checkSameWinner compares the versions' results for whether update a supersedes update b.
//
// A cluster loses every update that either version drops. If Supersedes is true in the new version
// whenever it is true in the old one, the cluster still ends with the updates that the new version
// alone would retain.
func (s *sim[M]) checkSameWinner(a, b int) *Failure {
	winner, loser := &s.issued[a], &s.issued[b]
	inOld := winner.supersedes.has(b)
	inNew := s.cfg.other.oracle.Supersedes(winner.oracleCopy, loser.oracleCopy)
	if s.cfg.other.version == oldVersion {
		inOld, inNew = inNew, inOld
	}

	bothAreOld := versionOf(winner.author) == oldVersion && versionOf(loser.author) == oldVersion
	switch {
	case inOld && !inNew:
		return failf(Compatibility, "%v supersedes %v only in the old version:\n"+
			"an old node would drop %[2]v, which can delete it on all nodes", winner.update.Dot, loser.update.Dot)
	case inNew && !inOld && bothAreOld:
		return failf(Compatibility, "%v supersedes %v only in the new version, although the old version wrote both:\n"+
			"a new node would drop %[2]v, which can delete it on all nodes", winner.update.Dot, loser.update.Dot)
	}
	return nil
}

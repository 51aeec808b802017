package engine

import (
	"fmt"
	"iter"
	"slices"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine/internal/collect"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine/internal/updates"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// An attachment identifies one call to Attach, and ends when the space is detached.
type attachment struct{ ended bool }

// attachBatch is the number of updates that AttachInSteps handles between pauses.
const attachBatch = 128

// Attachable returns the error that [Engine.Attach] would return, without attaching the model. The
// error is [ErrAttached], [ErrModelType], or one for an invalid name or too many spaces.
func (e *Engine) Attachable(name string, m model.Model) error {
	if name == "" || len(name) > MaxName {
		return fmt.Errorf("engine: space name is %d bytes, must be between 1 and %d", len(name), MaxName)
	}
	t := typeOf(m)
	if len(t) > MaxName {
		return fmt.Errorf("engine: attach %q: the model's type name is %d bytes, must be at most %d", name, len(t), MaxName)
	}
	s := e.state.spaces[name]
	switch {
	case s == nil && len(e.state.spaces) >= e.cfg.MaxSpaces:
		return fmt.Errorf("engine: attach %q: the limit of %d spaces has been reached", name, e.cfg.MaxSpaces)
	case s != nil && s.anyModel() != nil:
		return fmt.Errorf("%w: %q", ErrAttached, name)
	case s != nil && typesDiffer(s.modelType, t):
		return fmt.Errorf("%w: %q was a %s on this node, but the new model is a %s; "+
			"use another space name, or remove this node's stored state", ErrModelType, name, s.modelType, t)
	}
	for _, p := range e.peers.all {
		if other := p.problems.get().modelTypes[name]; typesDiffer(other, t) {
			return fmt.Errorf("%w: %q is a %s at %s, but the new model is a %s; "+
				"use the same type on every node, or another space name", ErrModelType, name, other, p.name, t)
		}
	}
	return nil
}

// Attach sets the model of a space and applies the space's retained updates to it (R14). It returns
// the same errors as [Engine.Attachable].
//
// If tombstones were collected while this node only relayed the space, some of those updates may be
// dead. The node is then not clean until it has resynced (R9).
func (e *Engine) Attach(name string, m model.Model) error {
	return e.AttachInSteps(name, m, func(work func()) { work() })
}

// AttachInSteps is like [Engine.Attach], but calls pause between steps of bounded length, so that the
// caller can release its lock. The pause function must call work, which may be slow, but uses neither
// the engine nor the model.
//
// During a pause, the caller may call any method of the engine, even while work is running. Until the
// model is complete, it should not be read. The space is only relayed during that time, and rejects
// local writes and other models. If the space is detached during a pause, AttachInSteps returns
// [ErrNotAttached].
func (e *Engine) AttachInSteps(name string, m model.Model, pause func(work func())) error {
	if err := e.Attachable(name, m); err != nil {
		return err
	}
	if !e.state.attach(name, m, pause) {
		return fmt.Errorf("%w: %q was detached while it was being attached", ErrNotAttached, name)
	}
	return nil
}

// attach applies the retained updates of a space to a model, and then makes it the space's model. It
// returns false if the space was detached meanwhile.
func (st *state) attach(name string, m model.Model, pause func(work func())) bool {
	s := st.getOrAddSpace(name)
	f := newFilling(newRetainer(m, st.cfg.Packing), st.hasModelState(s))
	s.filling = f
	resume := func(work func()) bool {
		pause(work)
		return !f.attachment.ended
	}
	var ordered backlog
	if n := s.updates; n > 0 {
		logs := st.logsOf(s)
		if !resume(func() { ordered = newBacklog(logs, name, n, f.applyPacked != nil) }) {
			return false
		}
	}
	f.backlog, f.started = ordered, true
	for !st.fill(s, attachBatch) {
		if !resume(func() {}) {
			return false
		}
	}
	st.finishFilling(s)
	for !st.expiries.Settle(attachBatch) || !st.collectable.tombstones.Settle(attachBatch) {
		if !resume(func() {}) {
			return false
		}
	}
	return true
}

// finishFilling attaches the model that has been filled for s.
func (st *state) finishFilling(s *space) {
	f, m := s.filling, s.filling.model
	s.model = m
	s.retainer = f.retainer
	s.attachment = f.attachment
	s.filling = nil
	s.hadModel = false
	st.relayed -= s.updates
	s.expirer, _ = m.(model.Expirer)
	s.verifier, _ = m.(model.Verifier)
	s.preparer, _ = m.(model.Preparer)
	s.finder, _ = m.(model.Finder)
	if t := typeOf(m); t != "" {
		s.modelType = t
	}
	st.journal.attach(s)
	st.expiries.Merge(&f.expiries)
	st.collectable.tombstones.Merge(&f.tombstones)
	if s.updates > 0 && st.collecting && !f.resumes {
		st.requireResync() // the tombstones that superseded some of them may have been collected
	}
}

// anyModel returns the model that s has or is about to get, or nil.
func (s *space) anyModel() model.Model {
	if s.filling != nil {
		return s.filling.model
	}
	return s.model
}

// Detach removes the model of a space and returns the space's retained updates, in no particular
// order. The engine goes on relaying those updates and any new ones (R14). The model is not modified.
// If [Engine.AttachInSteps] is still filling the model, the result has only the updates that the model
// has received.
func (e *Engine) Detach(name string) []*model.Update { return slices.Collect(e.DetachSeq(name)) }

// DetachSeq is like [Engine.Detach], but returns the updates as an iterator, without visiting them.
// The iterator may be used later, concurrently with other calls to the engine.
func (e *Engine) DetachSeq(name string) iter.Seq[*model.Update] { return e.state.detach(name) }

func (st *state) detach(name string) iter.Seq[*model.Update] {
	s := st.spaces[name]
	if s == nil || s.anyModel() == nil {
		return func(func(*model.Update) bool) {}
	}
	if f := s.filling; f != nil {
		s.filling = nil
		f.attachment.ended = true
		return f.held(st.updatesIn(s))
	}
	st.finishExpiry(s, &st.split.unreported)
	st.journal.attach(s)
	s.hadModel = false
	s.attachment.ended = true
	s.model, s.attachment, s.expirer, s.verifier, s.preparer, s.finder = nil, nil, nil, nil, nil, nil
	s.retainer = retainer{}
	st.relayed += s.updates
	s.isTrimmed = false
	s.limits = Limits{}
	s.expiredThrough = 0
	s.midExpiry = false
	s.expiring += s.expired
	s.expired = 0
	s.deadBytes = s.tombstoneBytes
	if st.countDead() == 0 {
		st.collectable = deadQueues{}
	}
	if st.countExpiring() == 0 {
		st.expiries = collect.Queue[source]{}
	}
	return st.updatesIn(s)
}

// updatesIn returns an iterator over the updates that a space retains now, in dot order. The
// iterator does not use the state.
func (st *state) updatesIn(s *space) iter.Seq[*model.Update] { return updatesOf(st.logsOf(s), s.name) }

// logsOf returns snapshots that contain the updates of a space, in dot order. None is empty.
func (st *state) logsOf(s *space) []updates.Snapshot {
	var logs []updates.Snapshot
	for _, r := range st.order {
		if log := r.log.SnapshotOf(s.name); !log.IsEmpty() {
			logs = append(logs, log)
		}
	}
	return logs
}

// updatesOf iterates over the updates of the named space in logs.
func updatesOf(logs []updates.Snapshot, name string) iter.Seq[*model.Update] {
	return func(yield func(*model.Update) bool) {
		for _, log := range logs {
			for en := range log.After(0) {
				if en.Update.Space == name && !yield(en.Update) {
					return
				}
			}
		}
	}
}

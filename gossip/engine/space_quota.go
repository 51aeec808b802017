package engine

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine/internal/members"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// Limits restricts how far local writes may grow a space. A zero field means no limit. Updates from
// other nodes are exempt, because a node that dropped them could never converge.
type Limits struct {
	// MaxKeys limits the number of retained updates that are neither tombstones nor expired. For a
	// map, that is the number of keys.
	MaxKeys int
	// MaxBytes limits the total size of the keys and values of all retained updates. While there
	// is a majority, tombstones and expired updates stop counting if their collection is held up.
	// So do tombstones that outweigh the space's share of Config.DeadMargin. Without a majority, a
	// node that has had no members exempts dead updates up to that share.
	MaxBytes int64
}

// usage is a number of keys and bytes, as counted against [Limits].
type usage struct {
	keys  int
	bytes int64
}

// allow reports whether a space that holds used has room for more.
func (l Limits) allow(used, more usage) bool {
	return (l.MaxKeys <= 0 || more.keys <= 0 || used.keys+more.keys <= l.MaxKeys) &&
		(l.MaxBytes <= 0 || more.bytes <= 0 || used.bytes+more.bytes <= l.MaxBytes)
}

func (s *space) used() usage {
	used := usage{s.updates - s.tombstones - s.expired, s.bytes}
	if s.isPresence() {
		used.bytes -= s.processBytes
	}
	return used
}

// charged returns the usage that counts toward the limits.
func (s *space) charged() usage {
	used := s.used()
	used.bytes -= min(s.waived.tombstones, s.tombstoneBytes)
	used.bytes -= min(s.waived.expired, s.expiredBytes())
	return used
}

func (s *space) expiredBytes() int64 { return s.deadBytes - s.tombstoneBytes }

// A waiver says how many bytes of a space's dead updates are exempt from Limits.MaxBytes. Held
// updates can far exceed a quota that suits a healthy cluster, and one member must not stop all
// writes. An exemption lasts until the updates are collected. Without a majority, nothing limits
// how long they stay, so only setLimits and waiveWithinMargin add an exemption.
type waiver struct {
	tombstones, expired int64
}

// healthyCollectionReports is the time within which a healthy cluster collects a dead update, in
// report intervals.
const healthyCollectionReports = 3

// renewWaivers brings the waivers of all spaces up to date.
func (e *Engine) renewWaivers(now time.Time) {
	isMostlyDead := e.IsMostlyDead()
	for _, s := range e.state.spaceOrder {
		e.state.trimWaiver(s)
		if isMostlyDead && e.HasMajority(now) {
			e.state.waiveTombstones(s)
		}
		e.extendWaiver(now, s)
	}
}

// extendWaiver exempts a space's dead updates if they are held, or its tombstones if there are many.
func (e *Engine) extendWaiver(now time.Time, s *space) {
	if s.limits.MaxBytes <= 0 || s.countChargedDead() == 0 {
		return
	}

	switch {
	case !e.HasMajority(now):
		if !e.voters.hasHadMembers { // a device has no majority whenever it is offline
			e.state.waiveWithinMargin(s)
		}
	case e.isCollectionHeld(now):
		e.state.waiveTombstones(s)
		e.state.waiveExpired(s)
	case e.state.hasManyTombstones(s):
		e.state.waiveTombstones(s)
	}
}

// isCollectionHeld reports whether dead updates stay longer than in a healthy cluster. An absent
// node shows that at once. The age of the oldest dead update shows every other cause, such as a
// member that is slow, keeps restarting, or is behind a stream that has ended.
func (e *Engine) isCollectionHeld(now time.Time) bool {
	if !e.cfg.Collect {
		return false
	}
	if e.voters.view(now).Has(members.Absent) {
		return true
	}

	oldest := e.OldestDead()
	return oldest != 0 && oldest < e.voters.timeAgo(now, healthyCollectionReports*e.ReportInterval())
}

func (st *state) waiveTombstones(s *space) { s.waived.tombstones = s.tombstoneBytes }

func (st *state) waiveExpired(s *space) { s.waived.expired = s.expiredBytes() }

// waiveWithinMargin extends a waiver until the exempt updates take the space's share of
// Config.DeadMargin. The share is an amount of memory, so their overhead counts too.
func (st *state) waiveWithinMargin(s *space) {
	allowed := s.deadBytes
	if share := st.marginPerSpace(); s.deadWeight() > share {
		fraction := float64(share) / float64(s.deadWeight())
		allowed = int64(fraction * float64(s.deadBytes))
	}

	st.trimWaiver(s)
	room := max(0, allowed-s.waived.tombstones-s.waived.expired)
	forTombstones := min(room, s.tombstoneBytes-s.waived.tombstones)
	s.waived.tombstones += forTombstones
	s.waived.expired += room - forTombstones
}

// trimWaiver ends the exemption of the updates that have been collected.
func (st *state) trimWaiver(s *space) {
	s.waived.tombstones = min(s.waived.tombstones, s.tombstoneBytes)
	s.waived.expired = min(s.waived.expired, s.expiredBytes())
}

// countChargedDead counts the tombstones and expired updates, except for a kind that is all exempt.
func (s *space) countChargedDead() int {
	n := 0
	if s.waived.tombstones < s.tombstoneBytes {
		n += s.tombstones
	}
	if s.waived.expired < s.expiredBytes() {
		n += s.expired
	}
	return n
}

func (st *state) hasManyTombstones(s *space) bool { return s.tombstoneWeight() > st.marginPerSpace() }

// exemptBytes returns how many bytes of u count toward no limit. A model.Presence adds the ID of its process to
// each value, and that must not count toward the program's quota.
func (s *space) exemptBytes(u *model.Update) int64 {
	if !s.isPresence() {
		return 0
	}
	return processBytesOf(u)
}

func (s *space) isPresence() bool { return s.modelType == "presence" }

// processBytesOf returns the size of the process ID in u, assuming that u belongs to a model.Presence.
func processBytesOf(u *model.Update) int64 {
	if model.PresenceOwner(u).ID == [16]byte{} {
		return 0
	}
	return int64(len(u.Key))
}

// isFull reports whether the space is at a limit, or has no room for the write that it last
// rejected. See SpaceStatus.Full.
func (s *space) isFull() bool {
	l := s.limits
	if !l.allow(s.charged(), usage{1, 1}) {
		return true
	}
	return !l.allow(s.charged(), s.rejected) && l.allow(usage{}, s.rejected)
}

// SetLimits sets the limits of an attached space. Detaching the space clears them.
func (e *Engine) SetLimits(name string, l Limits) { e.state.setLimits(name, l) }

func (st *state) setLimits(name string, l Limits) {
	if s := st.spaces[name]; s != nil && s.model != nil {
		s.limits = l
		isOverLimit := l.MaxBytes > 0 && s.used().bytes > l.MaxBytes
		if isOverLimit || st.hasManyTombstones(s) { // an earlier process may have exempted them
			st.waiveTombstones(s)
		}
	}
}

// checkQuota returns ErrQuota if new local updates would take the space over a limit, or further
// over it. Deletes, and writes that don't grow the space, are always allowed. The function awaited
// returns the nodes that hold up collection.
func (s *space) checkQuota(updates []*model.Update, awaited func() []string) error {
	l := s.limits
	if l == (Limits{}) || !slices.ContainsFunc(updates, func(u *model.Update) bool { return !u.IsTombstone() }) {
		return nil
	}
	used, more := s.charged(), usage{keys: len(updates)}
	for _, u := range updates {
		more.bytes += bytesOf(u) - s.exemptBytes(u)
	}
	if !l.allow(used, more) { // the estimate ignores what the updates supersede
		more = s.growth(updates)
	}
	if l.allow(used, more) {
		s.rejected = usage{}
		return nil
	}
	s.refused++
	s.rejected = more
	if !l.allow(used, usage{keys: more.keys}) {
		return fmt.Errorf("%w: %q has %d of at most %d keys; delete keys or raise MaxKeys", ErrQuota, s.name, used.keys, l.MaxKeys)
	}
	remedy := "delete data or raise MaxBytes"
	if dead := s.countChargedDead(); dead > 0 {
		if nodes := awaited(); len(nodes) > 0 {
			remedy = fmt.Sprintf("that includes %d deleted or expired entries whose collection is waiting for %s; "+
				"restart or retire any of those nodes that have failed, or else %s", dead, strings.Join(nodes[:min(len(nodes), 5)], ", "), remedy)
		}
	}
	return fmt.Errorf("%w: %q has %d of at most %d bytes, and the write would bring it to %d; %s",
		ErrQuota, s.name, used.bytes, l.MaxBytes, used.bytes+more.bytes, remedy)
}

// growth returns how many keys and bytes new local updates would add to a space. Only the model
// knows which updates they would supersede, so growth normally applies them as a trial, and then removes them.
// Package modeltest checks that models support this.
func (s *space) growth(updates []*model.Update) (more usage) {
	count := func(u *model.Update, sign int) {
		more.bytes += int64(sign) * (bytesOf(u) - s.exemptBytes(u))
		if !s.isDead(u) {
			more.keys += sign
		}
	}
	if s.finder != nil && (s.retainer.applyPacked != nil || s.modelType == "map") {
		// A Map needs no trial, which would show rejected writes to its lock-free readers, and unpack its updates.
		counted := map[string]bool{}
		for _, u := range slices.Backward(updates) {
			if counted[string(u.Key)] {
				continue
			}
			counted[string(u.Key)] = true
			count(u, +1)
			if old := s.finder.Find(u.Key); old != nil {
				count(old, -1)
			}
		}
		return more
	}
	effects := make([]model.Effect, len(updates))
	for i := range updates {
		updates[i] = updates[i].Keep() // lock-free readers and open snapshots may retain it
		u := updates[i]
		e := s.model.Apply(u)
		e.Superseded = slices.Clone(e.Superseded) // the model reuses the slice
		effects[i] = e
		if e.Redundant {
			continue
		}
		count(u, +1)
		for _, old := range e.Superseded {
			count(old, -1)
		}
	}
	for i := len(updates) - 1; i >= 0; i-- {
		if effects[i].Redundant {
			continue
		}
		s.model.Discard(updates[i])
		for _, old := range effects[i].Superseded {
			s.model.Apply(old)
		}
	}
	return more
}

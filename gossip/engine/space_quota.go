package engine

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// Limits restricts how far local writes may grow a space. A zero field means no limit. Updates from
// other nodes are always accepted, because a node that dropped them could never converge.
type Limits struct {
	// MaxKeys limits the number of retained updates that are neither tombstones nor expired. For a
	// map, that is the number of keys.
	MaxKeys int
	// MaxBytes limits the total size of the keys and values of all retained updates, including
	// tombstones, unless they outweigh the space's share of Config.DeadMargin.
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
	used.bytes -= min(s.waivedBytes, s.tombstoneBytes)
	return used
}

// waiveTombstones exempts tombstones from Limits.MaxBytes once there are many. Held tombstones can far exceed a quota
// that suits a healthy cluster, and one failed member must not stop all writes. An exemption lasts until the tombstones are
// collected. Without a majority, nothing limits how long tombstones stay, so only setLimits adds an exemption.
func (e *Engine) waiveTombstones(now time.Time) {
	isMostlyDead := e.IsMostlyDead()
	for _, s := range e.state.spaceOrder {
		e.state.setWaived(s, s.waivedBytes) // some tombstones may have been collected
		hasMany := isMostlyDead || e.state.hasManyTombstones(s)
		if hasMany && e.HasMajority(now) {
			e.state.setWaived(s, s.tombstoneBytes)
		}
	}
}

// waiveNewTombstones exempts a space's new tombstones before a write, if the space has many and there is a majority.
func (e *Engine) waiveNewTombstones(now time.Time, s *space) {
	hasNew := s.limits.MaxBytes > 0 && s.waivedBytes < s.tombstoneBytes
	if hasNew && e.state.hasManyTombstones(s) && e.HasMajority(now) {
		e.state.setWaived(s, s.tombstoneBytes)
	}
}

// setWaived exempts up to the given number of bytes of a space's current tombstones.
func (st *state) setWaived(s *space, bytes int64) { s.waivedBytes = min(bytes, s.tombstoneBytes) }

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
		if st.hasManyTombstones(s) { // an earlier process may have exempted them
			st.setWaived(s, s.tombstoneBytes)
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
	dead := s.expired
	if s.waivedBytes < s.tombstoneBytes { // otherwise, no tombstone counts
		dead += s.tombstones
	}
	if dead > 0 {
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

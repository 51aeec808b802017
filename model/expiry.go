package model

import (
	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/model/driver"
)

// expiry tells a model which of its updates have expired.
//
// The host calls Expire in order of time, and may be late. The model's counts and indexes follow
// those calls. An update is overdue between the end of its TTL and its call. Readers skip overdue
// updates, so that they need not wait for the host to work through a mass expiry. Only a reader
// that needs a count waits.
type expiry struct {
	through clock.Timestamp // the expiry time in the last call of Expire
	isUsed  bool            // the model has had an update with a TTL
	// replacedAt is the result of now when an update with a TTL was last superseded.
	replacedAt clock.Timestamp
	// clock is nil if the model is wrapped. Its host then calls Expire before it lets a reader in.
	clock driver.ExpiryClock
}

// bind takes over the check for overdue updates, unless m is only a part of the attached model.
func (e *expiry) bind(h Host, m Model) {
	if h.Attached() == m {
		e.clock = h.DeferExpiry()
	}
}

// noteApplied must be called for each update that the model applies.
func (e *expiry) noteApplied(u *Update) {
	if u.Expires != 0 {
		e.isUsed = true
	}
}

// noteSuperseded must be called for each update that the model supersedes.
func (e *expiry) noteSuperseded(old *Update) {
	if old.Expires != 0 {
		e.replacedAt = e.now()
	}
}

// isLateRenewal reports whether c, which a watcher is noting, replaces an overdue value. The host
// never reports that expiry, but readers may have found the value missing. The timestamp of c.New
// cannot tell, because a fast clock on any node can put it beyond all TTLs.
func (e *expiry) isLateRenewal(c Change) bool {
	return isLive(c.New) && isLive(c.Old) && c.Old.Expired(e.replacedAt)
}

// isOverdue reports whether u is a value whose TTL has ended, but which the host has yet to expire.
func (e *expiry) isOverdue(u *Update) bool {
	return u.Expires != 0 && isVisible(u, e.through) && u.Expired(e.now())
}

// now returns the time through which readers must hide updates. The caller must hold the lock.
func (e *expiry) now() clock.Timestamp {
	if e.clock == nil || !e.isUsed {
		return e.through
	}
	return max(e.through, e.clock.Overdue())
}

// lockSettled is like h.RLock, but first makes the host expire the overdue updates, so that the
// model's counts are right.
func (e *expiry) lockSettled(h Host) (reader int) {
	reader = h.RLock()
	if e.now() == e.through {
		return reader
	}

	h.RUnlock(reader)
	e.clock.ExpireOverdue()
	return h.RLock()
}

// An instant is the time at which one call judges several updates, so that those of one write
// expire together. It is taken at the first update with a TTL. The zero value is ready to use.
type instant struct {
	at      clock.Timestamp
	isTaken bool
}

// shows reports whether u, which may be nil, is live and has not expired. The caller must hold the
// lock.
func (i *instant) shows(e *expiry, u *driver.Stored) bool {
	if !i.isTaken && u.IsLive() && u.Expires() != 0 {
		i.at = e.now()
		i.isTaken = true
	}
	return u.IsVisible(i.at)
}

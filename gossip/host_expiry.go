package gossip

import (
	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/model/driver"
)

// DeferExpiry implements model.Host.
func (h *host) DeferExpiry() driver.ExpiryClock {
	h.defersExpiry = true
	return expiryClock{h}
}

// mustExpire reports whether the node has to expire values before the model is read. The caller
// holds Mu or the ordering lock.
func (h *host) mustExpire() bool { return !h.defersExpiry && h.hasOverdue() }

// hasOverdue reports whether the model may have a value whose TTL has ended, and for which the
// engine has yet to call Expire. The caller holds Mu or the ordering lock.
func (h *host) hasOverdue() bool {
	if h.nextExpiry == nil {
		return false
	}
	next := h.nextExpiry()
	return next != 0 && next <= h.node.core.Overdue()
}

// expiryClock implements driver.ExpiryClock for the model of a host.
type expiryClock struct{ host *host }

func (c expiryClock) Overdue() clock.Timestamp { return c.host.node.core.Overdue() }

func (c expiryClock) ExpireOverdue() {
	h := c.host
	reader := h.mu.RLock()
	hasOverdue := h.hasOverdue()
	h.mu.RUnlock(reader)

	if hasOverdue {
		h.node.core.ExpireThrough(c.Overdue())
	}
}

package model

import (
	"context"
	"fmt"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
)

var _ Expirer = (*Map[int])(nil)

// SetTTL is like [Map.Set], but the value expires ttl after the write, rounded up to a whole
// millisecond. It expires on all nodes at the same time, to the extent that their clocks agree.
// SetTTL returns an error if ttl is not positive.
//
// An expired value still wins over older writes, so a write delayed by a partition cannot take its
// place. Any later write replaces it. A value written by Set or Update does not expire.
func (m *Map[V]) SetTTL(ctx context.Context, key string, value V, ttl time.Duration) error {
	if ttl <= 0 {
		return fmt.Errorf("model: invalid TTL %v: must be positive", ttl)
	}
	return m.set(ctx, true, key, value, ttl)
}

// GetWithExpiry is like [Map.Get], but also returns the value's expiry time, or the zero time if
// the value does not expire.
func (m *Map[V]) GetWithExpiry(key string) (value V, expires time.Time, ok bool) {
	u := m.lookup(key)
	if value, ok = m.value(u); ok && u.Expires != 0 {
		expires = u.Expires.Reached()
	}
	return value, expires, ok
}

// Expire implements [Expirer].
func (m *Map[V]) Expire(u *Update) {
	m.expiredThrough = u.Expires
	m.live--
}

// isVisible reports whether u is live and has not expired.
func (m *Map[V]) isVisible(u *Update) bool { return isLive(u) && !u.expired(m.expiredThrough) }

// expired reports whether u expires at or before the given time.
func (u *Update) expired(at clock.Timestamp) bool { return u.Expires != 0 && u.Expires <= at }

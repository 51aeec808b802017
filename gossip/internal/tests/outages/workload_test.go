//go:build long || race

package outages

import (
	"math/rand/v2"
	"time"
)

// A workload creates keys at a steady rate.
type workload struct {
	name string
	rate int // new keys per second; a multiple of ticksPerSecond
	size int // bytes per value
	plan func(*rand.Rand) []request

	// affinity is the share of requests that prefer a node that shows the key. The rest go to any node, so both
	// sides of an outage write the same keys. Without affinity, each side keeps the keys that the other deletes.
	affinity float64

	keyPadding int  // extra bytes per key; a few long keys fill a reserve as many short ones do
	isStock    bool // it creates keys only before the first outage
}

func (w workload) String() string { return w.name }

// at returns the same workload at another rate.
func (w workload) at(rate int) workload {
	w.rate = rate
	return w
}

// A request is a planned operation on a key.
type request struct {
	// delay is the time since the key's previous request. It is at least a second, so that the order of two
	// requests is also the order of their timestamps.
	delay  time.Duration
	delete bool
	ttl    time.Duration // zero if the value does not expire
	side   side
}

// A side says which nodes may receive a request during an outage.
type side int

const (
	anySide side = iota
	majoritySide
	minoritySide
)

var (
	queue    = workload{name: "queue", rate: 50, size: 100, plan: planJob, affinity: 0.8}
	sessions = workload{name: "sessions", rate: 20, size: 1000, plan: planSession}
	cache    = workload{name: "cache", rate: 20, size: 2000, plan: planCacheEntry}
	leases   = workload{name: "leases", rate: 6, size: 20, plan: planLease}
	tokens   = workload{name: "tokens", rate: 2, size: 20, plan: planToken}

	// oldTokens all exist when the first outage begins.
	oldTokens = workload{name: "old-tokens", rate: 10, size: 20, plan: planToken, isStock: true}

	mixed = []workload{queue.at(20), sessions.at(10), cache.at(10)}

	// light has every kind of request, at rates that keep long outages cheap.
	light = []workload{queue.at(4), sessions.at(4), cache.at(2)}
)

// planJob creates, updates, and deletes a job. A few jobs fail, and are kept.
func planJob(r *rand.Rand) []request {
	plan := []request{{}, {delay: between(r, time.Second, 15*time.Second)}}
	if r.IntN(50) == 0 {
		return plan
	}
	return append(plan, request{delay: between(r, time.Second, 15*time.Second), delete: true})
}

// planLease takes, renews, and releases a lease. Its values have TTLs, but outlast every outage.
func planLease(r *rand.Rand) []request {
	return []request{
		{ttl: time.Hour},
		{delay: between(r, time.Second, 10*time.Second), ttl: time.Hour},
		{delay: between(r, time.Second, 10*time.Second), delete: true},
	}
}

// planToken issues a token that outlasts the run, renews it on the smaller side, and later revokes
// it through a short TTL. Some tokens are deleted first, and some revoked ones are written again.
func planToken(r *rand.Rand) []request {
	long := func() time.Duration { return pick(r, 0, 24*time.Hour) }
	short := func() time.Duration { return between(r, 2*time.Second, 20*time.Second) }
	pause := func() time.Duration { return between(r, deliveryTime, 15*time.Second) }
	revoker := pick(r, majoritySide, majoritySide, majoritySide, anySide)

	plan := []request{
		{ttl: long()},
		{delay: between(r, time.Second, 40*time.Second), ttl: long(), side: minoritySide},
	}
	if r.IntN(3) == 0 {
		plan = append(plan, request{delay: pause(), delete: true, side: revoker})
	}
	plan = append(plan, request{delay: pause(), ttl: short(), side: revoker})

	for range r.IntN(3) {
		if r.IntN(4) == 0 {
			plan = append(plan, request{delay: time.Second, ttl: long(), side: minoritySide})
		}
		plan = append(plan, request{delay: pause(), ttl: short(), side: revoker})
	}
	return plan
}

// planSession logs in, renews the session up to twice, and sometimes logs out. A few writes have a long TTL, so a
// late write can outlive both the outage and the write that replaced it.
func planSession(r *rand.Rand) []request {
	ttl := func() time.Duration {
		if r.IntN(20) == 0 {
			return time.Hour
		}
		return 30 * time.Second
	}
	plan := []request{{ttl: ttl()}}
	for range r.IntN(3) {
		plan = append(plan, request{delay: between(r, time.Second, 20*time.Second), ttl: ttl()})
	}
	if r.IntN(3) == 0 {
		plan = append(plan, request{delay: between(r, time.Second, 20*time.Second), delete: true})
	}
	return plan
}

// planCacheEntry fills an entry. Some entries are invalidated, and some of those are filled again.
func planCacheEntry(r *rand.Rand) []request {
	ttl := pick(r, 5*time.Second, 15*time.Second, time.Minute)
	plan := []request{{ttl: ttl}}
	if r.IntN(2) == 0 {
		return plan
	}
	plan = append(plan, request{delay: between(r, time.Second, 5*time.Second), delete: true})
	if r.IntN(4) == 0 {
		plan = append(plan, request{delay: between(r, time.Second, 10*time.Second), ttl: ttl})
	}
	return plan
}

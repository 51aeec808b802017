//go:build long

package overload

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"time"
)

const (
	hotKeys = 40 // the number of keys that one writer overwrites
	ttl     = 8 * time.Second
)

// A write is a call that has returned.
type write struct {
	key   string
	stamp string // the start of the value, which sorts after earlier ones; empty for a delete
	at    time.Time
}

// A writer writes keys of its own on one node, and remembers the writes to check other nodes.
type writer struct {
	name    string
	node    *node
	padding string
	mix     mix
	rng     *rand.Rand
	keys    []string // the inserted keys that have not been deleted

	mu     sync.Mutex
	writes []write
	endsAt map[string]time.Time // when a key is deleted or expires
	seen   map[*node]int        // the number of writes that each node is known to reflect
}

// next makes one write of a random kind.
func (w *writer) next(ctx context.Context) error {
	stamp := fmt.Sprintf("%08d", w.count())
	key := w.name + "/" + stamp
	var endsAt time.Time
	var err error

	m := w.mix
	switch n := w.rng.IntN(m.inserts + m.overwrites + m.deletes + m.ttls); {
	case n < m.overwrites:
		key = fmt.Sprint(w.name, "/hot", w.rng.IntN(hotKeys))
		err = w.node.data.Set(ctx, key, stamp+w.padding)
	case n < m.overwrites+m.ttls:
		endsAt = time.Now().Add(ttl).Truncate(time.Millisecond) // the precision of expiry times
		err = w.node.data.SetTTL(ctx, key, stamp+w.padding, ttl)
	case n < m.overwrites+m.ttls+m.deletes && len(w.keys) > 0:
		key = w.keys[0]
		w.keys = w.keys[1:]
		stamp = ""
		endsAt = time.Now()
		err = w.node.data.Delete(ctx, key)
	default:
		w.keys = append(w.keys, key)
		err = w.node.data.Set(ctx, key, stamp+w.padding)
	}
	if err != nil {
		return err
	}

	w.mu.Lock()
	defer w.mu.Unlock()
	w.writes = append(w.writes, write{key, stamp, time.Now()})
	if !endsAt.IsZero() {
		w.endsAt[key] = endsAt
	}
	return nil
}

func (w *writer) count() int {
	w.mu.Lock()
	defer w.mu.Unlock()
	return len(w.writes)
}

// progressAt returns how many writes in a row n reflects, and the age of the next one.
func (w *writer) progressAt(n *node) (writes int, staleness time.Duration) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, next := range w.writes[w.seen[n]:] {
		if !w.isReflected(n, next) {
			return w.seen[n], time.Since(next.at)
		}
		w.seen[n]++
	}
	return w.seen[n], 0
}

// isReflected reports whether n shows the result of a write, or a later state of its key.
func (w *writer) isReflected(n *node, wr write) bool {
	value, ok := n.data.Get(wr.key)
	if ok {
		return wr.stamp != "" && value >= wr.stamp
	}
	endsAt, ends := w.endsAt[wr.key]
	return ends && !time.Now().Before(endsAt)
}

// startWriter makes a node write count values, or until the test ends, with a pause after each.
func (c *cluster) startWriter(n *node, m mix, count int, pause time.Duration) *writer {
	w := &writer{
		name:    fmt.Sprint("w", len(c.writers)),
		node:    n,
		padding: strings.Repeat("v", c.size-8),
		mix:     m,
		rng:     rand.New(rand.NewPCG(c.rng.Uint64(), 0)),
		endsAt:  map[string]time.Time{},
		seen:    map[*node]int{},
	}
	c.writers = append(c.writers, w)

	ctx := c.t.Context()
	c.background.Go(func() {
		for i := 0; i < count && ctx.Err() == nil; i++ {
			if err := w.next(ctx); err != nil && ctx.Err() == nil {
				c.t.Errorf("a write on %s failed: %v", n.name, err)
				return
			}
			time.Sleep(pause)
		}
	})
	return w
}

// staleness returns the age of the oldest write that one of the nodes does not reflect.
func (c *cluster) staleness(nodes []*node) (worst time.Duration) {
	for _, w := range c.writers {
		for _, n := range nodes {
			_, age := w.progressAt(n)
			worst = max(worst, age)
		}
	}
	return worst
}

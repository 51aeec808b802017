// Package share lets concurrent callers share a read, without giving any of them a stale result.
package share

import (
	"context"
	"sync"
)

// Reads runs one read of each key at a time. A caller accepts only the result of a read that began
// after its call, so the callers that arrive during one read share the next one. Nothing is kept
// once the callers have returned. The zero value is ready to use.
type Reads[K comparable, V any] struct {
	mu     sync.Mutex
	queues map[K]*queue[V]
}

// A queue holds the callers with one key.
type queue[V any] struct {
	// Guarded by Reads.mu.
	callers int
	begun   uint64 // the number of reads that have begun

	turn      chan struct{} // has an element while it is a caller's turn; guards the fields below
	succeeded uint64        // the number of the latest read that succeeded
	result    V             // of that read
}

// Do returns the result of read, or that of another caller's read of the same key. The result must
// not be modified. If ctx ends while Do waits for another caller, Do returns its cause.
//
// Errors are not shared. If read fails or panics, the next caller runs its own.
func (r *Reads[K, V]) Do(ctx context.Context, key K, read func() (V, error)) (result V, err error) {
	q, stale := r.enter(key)
	defer r.leave(key, q)

	select {
	case q.turn <- struct{}{}:
		defer func() { <-q.turn }()
	case <-ctx.Done():
		return result, context.Cause(ctx)
	}
	if q.succeeded > stale {
		return q.result, nil
	}

	number := r.begin(q)
	result, err = read()
	if err == nil {
		q.succeeded = number
		q.result = result
	}
	return result, err
}

// enter adds a caller to a queue. It also returns the number of reads that began too early for it.
func (r *Reads[K, V]) enter(key K) (q *queue[V], stale uint64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.queues == nil {
		r.queues = map[K]*queue[V]{}
	}
	q = r.queues[key]
	if q == nil {
		q = &queue[V]{turn: make(chan struct{}, 1)}
		r.queues[key] = q
	}
	q.callers++
	return q, q.begun
}

// begin returns the number of a new read.
func (r *Reads[K, V]) begin(q *queue[V]) uint64 {
	r.mu.Lock()
	defer r.mu.Unlock()
	q.begun++
	return q.begun
}

func (r *Reads[K, V]) leave(key K, q *queue[V]) {
	r.mu.Lock()
	defer r.mu.Unlock()
	q.callers--
	if q.callers == 0 {
		delete(r.queues, key)
	}
}

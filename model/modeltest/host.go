package modeltest

import (
	"cmp"
	"context"
	"errors"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

var (
	_ model.Host        = (*host)(nil)
	_ model.SelfHost    = (*host)(nil)
	_ model.VersionHost = (*host)(nil)

	errFull   = errors.New("modeltest: the history has reached its limit of updates")
	errMisuse = errors.New("modeltest: the host was misused")
)

// host is the fake node of one handle. It is single-threaded, and records calls that would deadlock
// a real node.
type host struct {
	self clock.Replica        // zero for a model that never writes
	next func() clock.Version // returns the version of the next update

	// issue turns drafts into updates and applies them. It is nil while writes are not allowed.
	issue   func([]model.Draft) error
	reading bool
	reader  int // token returned by the last RLock
	writing bool
	misuse  string // the first violated rule of model.Host
}

// Next implements model.VersionHost.
func (h *host) Next() clock.Version { return h.next() }

// Self implements model.SelfHost.
func (h *host) Self() clock.Replica { return h.self }

// RLock implements model.Host.
func (h *host) RLock() (reader int) {
	switch {
	case h.writing:
		h.recordMisuse("RLock called inside a function passed to Write")
	case h.reading:
		h.recordMisuse("nested calls to RLock")
	}
	h.reading = true
	h.reader++
	return h.reader
}

// RUnlock implements model.Host.
func (h *host) RUnlock(reader int) {
	switch {
	case !h.reading:
		h.recordMisuse("RUnlock without RLock")
	case reader != h.reader:
		h.recordMisuse("RUnlock called with the token of a different RLock")
	}
	h.reading = false
}

// Watch implements model.Host. It delivers only the initial state, which a large Map needs for its
// reads.
func (h *host) Watch(_ context.Context, w model.Watcher) func(yield func() bool) {
	return func(yield func() bool) {
		w.Start()
		if w.Take() {
			yield()
		}
	}
}

// Write implements model.Host.
func (h *host) Write(ctx context.Context, _ bool, f func(*model.Tx) error) error {
	switch {
	case h.writing:
		h.recordMisuse("Write called inside a function passed to Write")
		return errMisuse
	case h.reading:
		h.recordMisuse("Write called between RLock and RUnlock")
		return errMisuse
	case h.issue == nil:
		h.recordMisuse("Write called outside Config.Write")
		return errMisuse
	}
	if err := ctx.Err(); err != nil {
		return err
	}
	var tx model.Tx
	h.writing = true
	err := f(&tx)
	h.writing = false
	if err != nil || len(tx.Drafts()) == 0 {
		return err
	}
	return h.issue(tx.Drafts())
}

// check returns a failure if the handle has violated the locking rules. Call it after each call to
// the handle.
func (h *host) check() *Failure {
	if h.reading {
		h.recordMisuse("RLock without RUnlock")
		h.reading = false
	}
	if h.misuse == "" {
		return nil
	}
	return failf(Locking, "the handle breaks the locking rules of model.Host: %s", h.misuse)
}

func (h *host) recordMisuse(rule string) { h.misuse = cmp.Or(h.misuse, rule) }

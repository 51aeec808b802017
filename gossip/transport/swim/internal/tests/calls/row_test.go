//go:build long || race

package calls

import (
	"context"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
)

// A row is one call of a method, and the results that its comment promises. A result is an error
// that the call's error must match, or nil for success.
type row struct {
	name    string // package, type, and method, and after a space, the form of the call
	subject subject
	call    func(ctx context.Context, n *node) error

	healthy error // on a healthy cluster
	again   error // also allowed once another call has taken effect
	hung    error // while the node's disk hangs
	silent  error // while the other node does not answer
	stopped error // on a node that has stopped

	late         time.Duration // how long the call can outlast its context
	lateIfHung   time.Duration
	lateIfSilent time.Duration
	blocks       bool // it does not return while the disk hangs
	hasCallback  bool // it calls node.check, and returns that error
}

// An option states how a row differs from the common rules.
type option func(*row)

func again(err error) option   { return func(r *row) { r.again = err } }
func hung(err error) option    { return func(r *row) { r.hung = err } }
func silent(err error) option  { return func(r *row) { r.silent = err } }
func stopped(err error) option { return func(r *row) { r.stopped = err } }

func lateIfHung(d time.Duration) option   { return func(r *row) { r.lateIfHung = d } }
func lateIfSilent(d time.Duration) option { return func(r *row) { r.lateIfSilent = d } }

func blocks(r *row)      { r.blocks = true }
func hasCallback(r *row) { r.hasCallback = true }

// untilDeadline is for a call that ends only with its context or its node.
func untilDeadline(r *row) {
	r.healthy = context.DeadlineExceeded
	r.hung = context.DeadlineExceeded
	r.silent = context.DeadlineExceeded
	r.stopped = nil
}

// outlastsDeadline is for a call that waits for the program's writer or stream after its deadline.
func outlastsDeadline(r *row) {
	untilDeadline(r)
	r.stopped = gossip.ErrClosed
	r.late = timeout
}

// write returns the row of a call that changes the subject's state, and waits for the disk but not
// for other nodes.
func (s subject) write(name string, call func(context.Context, *node) error, options ...option) row {
	r := row{name: name, subject: s, call: call, hung: gossip.ErrNotDurable, stopped: gossip.ErrClosed}
	for _, o := range options {
		o(&r)
	}
	return r
}

// wait returns the row of a call whose effect on the state is not checked. It waits for neither the
// disk nor other nodes, unless the options say so.
func (s subject) wait(name string, call func(context.Context, *node) error, options ...option) row {
	s.state = nil
	return s.write(name, call, append([]option{hung(nil)}, options...)...)
}

func (r row) isWrite() bool { return r.subject.state != nil }

// isLocalWrite reports whether the row is a write that needs no other node.
func (r row) isLocalWrite() bool { return r.isWrite() && r.silent == nil }

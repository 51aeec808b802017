//go:build long || race

package calls

import (
	"context"
	"errors"
	"fmt"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
)

// A way is one way of using a row. Each gets a new cluster.
type way struct {
	name string
	run  func(*trial)
	only func(row) bool // nil for all rows

	isShared bool // it tests only code that all local writes share
}

var ways = []way{
	{name: "twice at once", run: (*trial).twiceAtOnce, isShared: true},
	{name: "after a timeout", run: (*trial).afterTimeout},
	{name: "alone after a timeout", run: (*trial).aloneAfterTimeout, only: row.isLocalWrite, isShared: true},
	{name: "after another node", run: (*trial).afterAnotherNode, only: row.isWrite},
	{name: "failed", run: (*trial).failed, only: row.isWrite},
	{name: "silent peer", run: (*trial).silentPeer, isShared: true},
	{name: "Close", run: func(t *trial) { t.stopped((*node).stopWithClose) }, isShared: true},
	{name: "Leave", run: func(t *trial) { t.stopped((*node).stopWithLeave) }, isShared: true},
	{name: "own stop", run: func(t *trial) { t.stopped((*node).stopByItself) }, isShared: true},
	{name: "behind another commit", run: (*trial).behindAnotherCommit, only: row.isLocalWrite, isShared: true},
}

// TestCalls runs each row in the ways that apply to it. The local writes share most of their code,
// so they take turns among the ways that test only that code. ways_long_test.go has the rest.
func TestCalls(t *testing.T) {
	playAll(t, isPlayedByDefault)
}

func isPlayedByDefault(r row, w way, turn int) bool {
	if testing.Short() {
		return turn%len(ways) == 0
	}
	return !r.isLocalWrite() || !w.isShared || turn%3 == 0
}

func playAll(t *testing.T, isPlayed func(r row, w way, turn int) bool) {
	for i, r := range table {
		t.Run(r.name, func(t *testing.T) {
			t.Parallel()
			for j, w := range ways {
				applies := w.only == nil || w.only(r)
				if applies && isPlayed(r, w, i+j) {
					t.Run(w.name, func(t *testing.T) { play(t, r, w) })
				}
			}
		})
	}
}

func play(t *testing.T, r row, w way) {
	inCluster(t, func(_ *testing.T, c *cluster) {
		tr := &trial{cluster: c, row: r}
		tr.before = tr.state(c.a)
		w.run(tr)
	}, r.subject)
}

// A trial is one row in one way.
type trial struct {
	*cluster
	row    row
	before string // the state before the first call
}

func (t *trial) state(n *node) string {
	if !t.row.isWrite() {
		return ""
	}
	return t.row.subject.state(n)
}

// A call is a call of the row's method that may still be running.
type call struct {
	done chan struct{} // closed once the other fields are set
	err  error
	took time.Duration
}

// begin starts a call with a deadline.
func (t *trial) begin(n *node) *call {
	c := &call{done: make(chan struct{})}
	go func() {
		defer close(c.done)
		ctx, cancel := context.WithTimeout(background, timeout)
		defer cancel()

		began := time.Now()
		c.err = t.row.call(ctx, n)
		c.took = time.Since(began)
	}()
	return c
}

// end waits for a call, which may outlast its context by late.
func (t *trial) end(what string, c *call, late time.Duration) error {
	t.t.Helper()
	select {
	case <-c.done:
	case <-time.After(time.Minute):
		t.t.Fatalf("%s: the call has not returned after a minute", what)
	}

	if limit := timeout + max(late, t.row.late); c.took > limit {
		t.t.Errorf("%s: the call took %v, want at most %v", what, c.took, limit)
	}
	return c.err
}

// want checks that err matches one of the results. Only the first may be nil, for success.
func (t *trial) want(what string, err, result error, others ...error) {
	t.t.Helper()
	if errors.Is(err, result) {
		return
	}
	for _, other := range others {
		if other != nil && errors.Is(err, other) {
			return
		}
	}
	t.t.Errorf("%s: got %v, want %v or one of %v", what, err, result, others)
}

// wantTruth checks that the error of a write tells whether it has changed the state.
func (t *trial) wantTruth(what string, err error, before string) {
	t.t.Helper()
	after := t.state(t.a)
	claimsEffect := err == nil || errors.Is(err, gossip.ErrNotDurable)
	if t.row.isWrite() && claimsEffect != (after != before) {
		t.t.Errorf("%s: got %v, and the state went from %s to %s", what, err, before, after)
	}
}

// wantStored checks that a crash now would keep the state.
func (t *trial) wantStored() {
	t.t.Helper()
	if !t.row.isWrite() || t.row.subject.endsWithProcess {
		return
	}

	want := t.state(t.a)
	restarted := t.afterCrash()
	t.row.subject.open(restarted)
	if got := t.state(restarted); got != want {
		t.t.Errorf("after a crash: the state is %s, want %s", got, want)
	}
}

func (t *trial) twiceAtOnce() {
	first, second := t.begin(t.a), t.begin(t.a)
	errs := []error{t.end("first", first, 0), t.end("second", second, 0)}

	t.want("first", errs[0], t.row.healthy, t.row.again)
	t.want("second", errs[1], t.row.healthy, t.row.again)
	if t.row.healthy == nil && errs[0] != nil && errs[1] != nil {
		t.t.Errorf("both calls failed: %v", errs)
	}
	t.wantStored()
}

// afterTimeout repeats a call while the disk hangs, alone and twice at once, and then once more
// after the disk has resumed.
func (t *trial) afterTimeout() {
	t.a.disk.Hang()
	first := t.begin(t.a)
	if t.row.blocks {
		time.Sleep(10 * timeout)
		t.a.disk.Resume()
		<-first.done
		t.want("after the disk resumed", first.err, t.row.healthy)
		return
	}

	err := t.end("first", first, t.row.lateIfHung)
	t.want("first", err, t.row.hung)
	t.wantTruth("first", err, t.before)

	for _, c := range []*call{t.begin(t.a), t.begin(t.a)} {
		err := t.end("repeated", c, t.row.lateIfHung)
		waitedForOther := t.row.hung != nil && errors.Is(err, context.DeadlineExceeded)
		if !waitedForOther {
			t.want("repeated", err, t.row.hung, t.row.again)
		}
	}

	if t.row.lateIfHung > timeout { // after so long a hang, writes fail without waiting for the disk
		t.a.disk.Resume()
		t.settle()
	}
	last := t.begin(t.a)
	synctest.Wait()
	t.a.disk.Resume()
	err = t.end("last", last, 0)
	t.want("last", err, t.row.healthy, t.row.again)
	if err == nil {
		t.wantStored()
	}
}

// aloneAfterTimeout is afterTimeout on a node without members, which collects its tombstones at
// once, even before it has stored them.
func (t *trial) aloneAfterTimeout() {
	t.b.must(t.b.Leave(background))
	time.Sleep(5 * time.Second)
	t.before = t.state(t.a)
	t.afterTimeout()
}

// behindAnotherCommit makes a call while the disk hangs in an earlier commit, and repeats it once
// the disk has finished only that one.
func (t *trial) behindAnotherCommit() {
	t.a.disk.Hang()
	commits := t.a.Status().Store.Commits
	writeUnstored(t.a)
	synctest.Wait()
	t.want("first", t.end("first", t.begin(t.a), t.row.lateIfHung), t.row.hung)

	for t.a.Status().Store.Commits == commits {
		t.a.disk.Step()
		synctest.Wait()
	}
	t.want("repeated", t.end("repeated", t.begin(t.a), t.row.lateIfHung), t.row.hung, t.row.again)
}

// afterAnotherNode makes a change that the node has already received, but not stored.
func (t *trial) afterAnotherNode() {
	t.a.disk.Hang()
	_ = t.end("on the other node", t.begin(t.b), 0) // a blob needs the hung disk too
	t.settle()

	t.want("repeated", t.end("repeated", t.begin(t.a), t.row.lateIfHung), t.row.hung, t.row.again)
}

// failed makes a write fail because of its context, its callback, and the disk.
func (t *trial) failed() {
	err := t.row.call(ended(), t.a)
	t.want("with an ended context", err, context.Canceled)
	t.wantTruth("with an ended context", err, t.before)

	if t.row.hasCallback {
		t.refused()
	}

	t.a.disk.Fail(syscall.EIO)
	err = t.end("first failure", t.begin(t.a), 0)
	t.want("first failure", err, gossip.ErrNotDurable, gossip.ErrStore)
	t.want("the cause", err, syscall.EIO)
	t.wantTruth("first failure", err, t.before)

	between := t.state(t.a)
	err = t.end("second failure", t.begin(t.a), 0)
	t.want("second failure", err, gossip.ErrStore)
	t.wantTruth("second failure", err, between)
}

// refused has the callback return errors that the node could take for its own.
func (t *trial) refused() {
	for _, cause := range []error{gossip.ErrThrottled, gossip.ErrJoining, gossip.ErrQuota} {
		t.a.refusal = fmt.Errorf("another node: %w", cause)
		t.a.refusals.Store(0)
		c := t.begin(t.a)
		err := t.end("refused", c, 0)

		t.want("refused", err, t.a.refusal)
		t.wantTruth("refused", err, t.before)
		if calls := t.a.refusals.Load(); calls != 1 || c.took > 0 {
			t.t.Errorf("refused with %q: the callback ran %d times in %v, want once at once", cause, calls, c.took)
		}
	}
	t.a.refusal = nil
}

func (t *trial) silentPeer() {
	t.silence()
	t.want("first", t.end("first", t.begin(t.a), t.row.lateIfSilent), t.row.silent)
	t.want("repeated", t.end("repeated", t.begin(t.a), t.row.lateIfSilent), t.row.silent, t.row.again)
}

func (n *node) stopWithClose() { _ = n.Close() } // the row may have stopped the node

func (n *node) stopWithLeave() {
	ctx, cancel := context.WithTimeout(background, timeout)
	defer cancel()
	_ = n.Leave(ctx) // it stops the node in any case
}

func (n *node) stopByItself() {
	n.failTransport()
	n.stopWithLeave()
}

// stopped stops the node while a call waits for the disk or the other node, and then calls again.
func (t *trial) stopped(stop func(*node)) {
	t.a.disk.Hang()
	t.silence()
	during := t.begin(t.a)
	synctest.Wait()

	hasStopped := make(chan struct{})
	go func() {
		defer close(hasStopped)
		stop(t.a)
	}()
	synctest.Wait()
	t.a.disk.Resume()
	err := t.end("during the stop", during, t.row.lateIfSilent)
	<-hasStopped
	if !errors.Is(err, t.row.stopped) {
		t.want("during the stop", err, t.row.silent)
	}
	if t.row.silent == nil && !t.row.subject.endsWithProcess {
		t.wantTruth("during the stop", err, t.before)
	}

	between := t.state(t.a)
	err = t.end("after the stop", t.begin(t.a), 0)
	t.want("after the stop", err, t.row.stopped)
	t.wantTruth("after the stop", err, between)

	// The start fails if the directory is still locked, and the bubble if a goroutine is left.
	t.start(t.a.name, t.a.dir)
}

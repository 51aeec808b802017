package gossip

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/roster"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/message"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// A node hides the presence values of a live member in two cases: the process has withdrawn them, or it has
// returned from a failure, and may have deleted some in writes that have not arrived yet. Both apply only to
// the program's spaces, because handoffs depend on the node's own.
//
// A call that promises that reads reflect a member's writes must not succeed while the member is hidden after its
// return. Local calls wait in awaitVisible, and the member's own Confirm waits because of holdConfirmation.
// Such a call already has the writes that it asked for, and must not fail because later ones are slow. So after a
// short wait, it makes the member visible.

const (
	// returnTimeout limits how long a member that has returned stays hidden.
	returnTimeout = 30 * time.Second
	// callGrace limits how long that member stays hidden once a call on this node waits for it.
	callGrace = time.Second
	// confirmGrace is the same limit for the member's own Confirm. It is shorter, because that call's deadline is unknown.
	confirmGrace = 100 * time.Millisecond
	// returnPoll is the time between two checks for that member's writes.
	returnPoll = 10 * time.Millisecond
)

// A withdrawalNotice says that a process has withdrawn its presence values. It is part of the wire format.
type withdrawalNotice struct {
	Replica clock.Replica
	Process [16]byte // see Node.initProcess
}

// visibility holds the hidden members, by name, and what peers need in order to show this process.
// Changing it requires both locks.
type visibility struct {
	withdrawn map[string]withdrawalNotice
	returning map[string]*pendingReturn

	ownDelete clock.Dot // covers this process's deletes in the program's presence spaces; zero if there are none
}

// A pendingReturn is a running call of awaitReturn.
type pendingReturn struct {
	process    [16]byte           // zero if the transport has no incarnations
	beforeSync bool               // this node was not synced when the member returned
	cancel     context.CancelFunc // ends the return without making the member visible
	reveal     context.CancelFunc // makes the member visible without its writes
	done       <-chan struct{}    // closed when the member is visible, or is no longer live
	held       []engine.Envelope  // see holdConfirmation; guarded by the ordering lock
}

func (v *visibility) hides(p model.Process) bool {
	if notice, ok := v.withdrawn[p.Node]; ok && notice.Process == p.ID {
		return true
	}
	r, ok := v.returning[p.Node]
	return ok && p.Matches(r.process)
}

func (n *Node) hides(p model.Process) bool {
	defer n.core.Mu.RUnlock(n.core.Mu.RLock())
	return n.visibility.hides(p)
}

// isProgramPresence reports whether the model is a Presence or PresenceMap of the program.
func (h *host) isProgramPresence() bool { return h.presence && !h.forPart }

// noteWithdrawal records the notice of a member and returns true, unless a later incarnation has sent one.
func (n *Node) noteWithdrawal(notice withdrawalNotice) (noted bool) {
	name := notice.Replica.Node
	_ = n.core.Do(func(_ time.Time, e *engine.Engine) (engine.Output, error) { // the only error is ErrClosed
		c, _ := e.Contact(name)
		noted = c.Member && n.visibility.withdrawn[name].Replica.Epoch <= notice.Replica.Epoch
		if noted {
			n.visibility.withdrawn[name] = notice
			n.notifyStandings([]string{name})
		}
		return engine.Output{}, nil
	})
	return noted
}

// updateVisibility handles a peer's new state, before the standings record it. Both locks are held.
func (n *Node) updateVisibility(c roster.Change) {
	v := &n.visibility
	if r, ok := v.returning[c.Name]; ok {
		r.cancel()
		delete(v.returning, c.Name)
	}
	if c.State == engine.PeerRemoved {
		delete(v.withdrawn, c.Name)
	}
	process, isReturn := n.standings.IsReturn(c)
	if !isReturn || !n.hasProgramPresence() {
		return
	}
	ctx, cancel := context.WithCancel(n.graceful)
	hidden, reveal := context.WithTimeout(ctx, returnTimeout)
	r := &pendingReturn{process: process, beforeSync: !n.startup.IsSynced(), cancel: cancel, reveal: reveal, done: ctx.Done()}
	v.returning[c.Name] = r
	n.loops.Go(func() {
		defer cancel()
		n.awaitReturn(hidden, model.Process{Node: c.Name, ID: process})
		_ = n.core.Do(func(time.Time, *engine.Engine) (engine.Output, error) { // the only error is ErrClosed
			if ctx.Err() != nil { // the entry may belong to a later return
				return engine.Output{}, nil
			}
			delete(v.returning, c.Name)
			n.notifyStandings([]string{c.Name})
			return engine.Output{Send: r.held}, nil
		})
	})
}

// holdConfirmation delays e if it confirms the writes of a returning member, and reports whether it did. It keeps
// only the latest confirmation, because the member repeats unanswered requests. After confirmGrace, it makes the member
// visible, which sends the confirmation. The ordering lock is held.
func (v *visibility) holdConfirmation(e engine.Envelope) bool {
	r := v.returning[e.To]
	if r == nil || !e.Message.IsConfirmation() {
		return false
	}
	if r.held == nil {
		time.AfterFunc(confirmGrace, r.reveal)
	}
	r.held = []engine.Envelope{e}
	return true
}

// awaitVisible waits for the pending returns that match, or for all of them if match is nil. It makes their members
// visible after callGrace, after half of the context's remaining time, or on cancellation, whichever comes first.
// It fails only if the node stops.
func (n *Node) awaitVisible(ctx context.Context, match func(member string, r *pendingReturn) bool) error {
	var pending []*pendingReturn
	reader := n.core.Mu.RLock()
	for member, r := range n.visibility.returning {
		if match == nil || match(member, r) {
			pending = append(pending, r)
		}
	}
	n.core.Mu.RUnlock(reader)
	if len(pending) == 0 {
		return nil
	}
	grace := callGrace
	if deadline, ok := ctx.Deadline(); ok {
		grace = min(grace, time.Until(deadline)/2)
	}
	ctx, cancel := context.WithTimeout(ctx, grace)
	defer cancel()
	for _, r := range pending {
		select {
		case <-r.done:
		case <-ctx.Done():
			r.reveal()
			<-r.done
		}
		if n.graceful.Err() != nil || n.Err() != nil { // closing ends a return, and leaves the member hidden
			return cmp.Or(n.Err(), ErrClosed)
		}
	}
	return nil
}

// hasProgramPresence reports whether the program has attached a Presence or PresenceMap. core.Mu is held.
func (n *Node) hasProgramPresence() bool {
	for _, h := range n.spaces {
		if h.isProgramPresence() {
			return true
		}
	}
	return false
}

// awaitReturn waits until this node has a peer's deletes of presence values, or until ctx ends.
func (n *Node) awaitReturn(ctx context.Context, peer model.Process) {
	last, ok := n.askLastWrite(ctx, peer.Node)
	// Without a process ID, the values of the peer's earlier processes become visible too, and those may have deleted some.
	hasID := peer.ID != [16]byte{}
	if hasID && last.Version == 0 {
		return
	}
	for ok && n.lacks(last) {
		select {
		case <-time.After(returnPoll):
		case <-ctx.Done():
			return
		case <-n.Done():
			return
		}
	}
}

// askLastWrite returns a write that covers a peer's deletes of presence values, and records its withdrawal, if any.
func (n *Node) askLastWrite(ctx context.Context, peer string) (last clock.Dot, ok bool) {
	c := n.contact(peer)
	if c.Life.Epoch != 0 && !c.ReadsAsk && c.Format < message.FormatNotes { // its release ignores requests
		return last, false
	}
	r, _ := n.ask(ctx, peer, request{LastWrite: true}) // without an answer, r is empty
	if r.Withdrawn != nil {
		n.noteWithdrawal(*r.Withdrawn)
	}
	if r.LastWrite != nil {
		return *r.LastWrite, true
	}
	if r.Error == "" {
		return last, false
	}
	// Releases up to 0.6 reveal their version only in the answer to a more expensive request.
	writer := n.contact(peer).Life
	state, err := n.keyStateOf(ctx, peer, keyRequest{Writer: writer})
	if err != nil {
		return last, false
	}
	return clock.Dot{Replica: writer, Version: state.Reach.Version}, true
}

// noteOwnWrite is called after e has written drafts to a presence space of the program. Both locks are held.
func (v *visibility) noteOwnWrite(e *engine.Engine, drafts []model.Draft) {
	isDelete := func(d model.Draft) bool { return d.Kind == model.Tombstone }
	if slices.ContainsFunc(drafts, isDelete) {
		v.ownDelete = clock.Dot{Replica: e.Self(), Version: e.LastVersion()}
	}
}

// ownLastWrite returns the write that a peer needs before it shows this process's presence values again. Its version is
// zero if the peer needs no write of the current incarnation.
func (n *Node) ownLastWrite() clock.Dot {
	defer n.core.Mu.RUnlock(n.core.Mu.RLock())
	e := n.core.Engine
	last := n.visibility.ownDelete
	if last.Version > 0 && last.Replica != e.Self() { // the write may have been reissued under an unknown version
		last.Version = e.LastVersion()
	}
	last.Replica = e.Self()
	return last
}

// lacks reports whether a write has yet to arrive.
func (n *Node) lacks(d clock.Dot) bool {
	defer n.core.Mu.RUnlock(n.core.Mu.RLock())
	seen, void := n.core.Engine.Reflects(d)
	return !seen && !void
}

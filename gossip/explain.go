package gossip

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport"
)

// A Cause classifies why a key is or is not visible on a node. See [Explain].
type Cause string

// The causes that [Explain] reports.
const (
	// CauseShown means that the node shows the latest write of the key.
	CauseShown Cause = "shown"

	// CauseUnwritten means that no member that answered has any record of the key.
	CauseUnwritten Cause = "unwritten"

	// CauseDeleted means that the key was deleted.
	CauseDeleted Cause = "deleted"

	// CauseExpired means that the key's TTL has passed.
	CauseExpired Cause = "expired"

	// CauseUnderway means that the latest write is still in flight to the node.
	CauseUnderway Cause = "underway"

	// CauseCatchingUp means that the node is catching up and has not reached the write yet.
	CauseCatchingUp Cause = "catching up"

	// CauseClock means that the node is holding back a write whose timestamp is too far in the
	// future.
	CauseClock Cause = "clock"

	// CauseAwaits means that the write depends on an update that the node has not received yet.
	CauseAwaits Cause = "awaits"

	// CauseFull means that a space has reached its quota, or that the node has reached its limit on
	// replicas.
	CauseFull Cause = "full"

	// CauseRefused means that the node rejects the write because its author lacks permission or a
	// valid signature.
	CauseRefused Cause = "refused"

	// CauseDetached means that the node has the key, but its program has not attached the space.
	CauseDetached Cause = "detached"

	// CauseConflict means that nodes have attached different model types to the space.
	CauseConflict Cause = "conflict"

	// CauseAway means that the node has left, is unreachable, or cannot reach any other node.
	CauseAway Cause = "away"

	// CauseUnknown means that no member has the given name.
	CauseUnknown Cause = "unknown"
)

// An Explanation is the result of [Explain].
type Explanation struct {
	// Cause is the reason in a form that programs can compare.
	Cause Cause

	// Text is the reason as a human-readable sentence.
	Text string

	// Writer is the replica that made the latest update to the key, or zero if none was found.
	Writer clock.Replica

	// Time is the timestamp of that update, or zero if none was found.
	Time time.Time

	// Silent lists the other members that did not answer. Updates that only they hold are not taken
	// into account.
	Silent []string
}

// String returns e.Text.
func (e Explanation) String() string { return e.Text }

const (
	// askOthers bounds how long Explain waits for members that it asks for what they have.
	askOthers = 2 * time.Second
	// askNode bounds how long it waits for the node in question.
	askNode = 5 * time.Second
)

// Explain reports why a key in a space is or is not visible on the named node, which can be any
// member of n's cluster. It asks every member what it holds for the key and compares the answers.
//
// The key is a key of a [model.Map], [model.Register], or [model.Counter], or a node name in a
// [model.Presence]. Explain returns an error for a space that holds another type of model.
//
// Explain waits up to two seconds for the other members and then up to five seconds for the named
// node, or until the context ends. A member that does not answer, for example because its release
// is too old, is reported in the [Explanation] rather than as an error. Explain returns [ErrClosed]
// if n is closed, and the context's error if the context is already done.
func Explain(ctx context.Context, n *Node, space, key, node string) (Explanation, error) {
	if err := cmp.Or(ctx.Err(), n.refusal()); err != nil {
		return Explanation{}, err
	}
	c := inquest{space: space, key: key, node: node, self: n.cfg.Name, now: clusterTime(n)}
	members := n.Members()
	if i := slices.IndexFunc(members, func(m Member) bool { return m.Name == node }); i >= 0 {
		c.member = &members[i]
	}
	q := keyQuestion{Space: space, Key: []byte(key)}
	c.ask(ctx, n, members, q)
	if latest, ok := c.latest(); ok {
		q.Writer, q.At = latest.Replica, latest.Time
	}
	ctx, cancel := context.WithTimeout(ctx, askNode)
	defer cancel()
	c.view, c.err = viewOf(ctx, n, node, q)
	if errors.Is(c.err, ErrClosed) {
		return Explanation{}, c.err
	}
	if t := c.typeOfSpace(); !hasKeys[t] {
		return Explanation{}, fmt.Errorf("gossip: explain: space %q holds a model of type %s, which has no keys to look up", space, t)
	}
	c.contact, c.cut = contactOf(n, node), slices.Contains(unreached(n), node)
	return c.verdict(), nil
}

// hasKeys are the types of models whose keys are texts that users know. An empty type is a model
// that says nothing, or a space that nobody has attached.
var hasKeys = map[string]bool{"": true, "map": true, "register": true, "counter": true, "presence": true}

func contactOf(n *Node, name string) engine.Contact {
	defer n.mu.RUnlock(n.mu.RLock())
	c, _ := n.engine.Contact(name)
	return c
}

// viewOf returns what a node has of a key: this one, or a peer that is asked.
func viewOf(ctx context.Context, n *Node, node string, q keyQuestion) (*keyView, error) {
	if node == n.cfg.Name {
		return viewKey(n, &q), nil
	}
	r, err := n.notes.ask(ctx, node, question{Key: &q})
	if err == nil && r.Key == nil {
		err = fmt.Errorf("%w from %q: the reply has no information about the key", errSilent, node)
	}
	return r.Key, err
}

// ask asks all members but the one in question, at the same time.
func (c *inquest) ask(ctx context.Context, n *Node, members []Member, q keyQuestion) {
	ctx, cancel := context.WithTimeout(ctx, askOthers)
	defer cancel()
	views := make([]*keyView, len(members))
	var asked sync.WaitGroup
	for i, m := range members {
		if m.Name == c.node || m.State != transport.Alive && m.State != transport.Suspect {
			continue
		}
		asked.Go(func() { views[i], _ = viewOf(ctx, n, m.Name, q) }) // who does not answer is silent
	}
	asked.Wait()
	for i, m := range members {
		switch {
		case views[i] != nil:
			c.others = append(c.others, testimony{m.Name, views[i]})
		case m.Name != c.node && m.State != transport.Left:
			c.silent = append(c.silent, m.Name)
			if at := contactOf(n, m.Name).Heard; at.After(c.heard) {
				c.heard = at
			}
		}
	}
}

// ago says how long ago something was.
func ago(d time.Duration) string {
	switch {
	case d < time.Millisecond:
		return "just now"
	case d < time.Second:
		d = d.Round(time.Millisecond)
	case d < time.Minute:
		d = d.Round(100 * time.Millisecond)
	default:
		d = d.Round(time.Second)
	}
	return d.String() + " ago"
}

// listed joins names as a sentence does.
func listed(names []string) string {
	if len(names) < 2 {
		return strings.Join(names, "")
	}
	return strings.Join(names[:len(names)-1], ", ") + " and " + names[len(names)-1]
}

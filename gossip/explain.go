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

// Cause is why a node shows a key, or does not: see [Explain].
type Cause string

// The causes that Explain tells apart.
const (
	CauseShown      Cause = "shown"       // it does show the key
	CauseUnwritten  Cause = "unwritten"   // nobody who answered has anything of the key
	CauseDeleted    Cause = "deleted"     // somebody deleted it
	CauseExpired    Cause = "expired"     // its time was up
	CauseUnderway   Cause = "underway"    // it was written, and is on its way
	CauseCatchingUp Cause = "catching up" // the node fetches much, and this is not here yet
	CauseClock      Cause = "clock"       // it waits, because its timestamp is too far ahead
	CauseAwaits     Cause = "awaits"      // it builds on an update that the node does not have yet
	CauseFull       Cause = "full"        // a limit of a space, or of a node
	CauseRefused    Cause = "refused"     // its writer has no right to write there, or has not signed it
	CauseDetached   Cause = "detached"    // the node's program has not attached the space
	CauseConflict   Cause = "conflict"    // nodes have models of different types in the space
	CauseAway       Cause = "away"        // the node cannot be reached
	CauseUnknown    Cause = "unknown"     // no member has this name
)

// Explanation is why a node shows a key, or does not. Text says it in a sentence; Cause is for
// programs.
type Explanation struct {
	Cause Cause
	Text  string
	// Writer made the update that this is about, the latest one of the key, at Time; zero: there is none.
	Writer clock.Replica
	Time   time.Time
	// Silent are the members that did not answer: what only they have is not considered.
	Silent []string
}

// String returns Text.
func (e Explanation) String() string { return e.Text }

const (
	// askOthers bounds how long Explain waits for members that it asks for what they have.
	askOthers = 2 * time.Second
	// askNode bounds how long it waits for the node in question.
	askNode = 5 * time.Second
)

// Explain says why a node, any member of the cluster, shows a key of a space, or does not. It asks
// all members what they have of the key, the node itself included, and compares.
//
// The key is what [model.Map], [model.Register] and [model.Counter] call so, and the name of a node
// in a [model.Presence]. Other models have no keys, or not such: for them the error says so.
//
// It waits for the node's answer until ctx is done, and for five seconds at most. Members of a release
// that cannot be asked count as silent. Errors: ErrClosed, ctx's if it is done at the beginning.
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
		return Explanation{}, fmt.Errorf("gossip: explain: %q is a %s, which has no keys to ask for", space, t)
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
		err = fmt.Errorf("%w of %q: it says nothing of keys", errSilent, node)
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

package gossip

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport"
)

// inquest is what is known of why a node shows a key, or does not.
type inquest struct {
	space, key string
	node       string // in question
	self       string // who wants to know
	now        time.Time

	member  *Member        // the node, as membership has it; nil: it does not
	contact engine.Contact // when it was last heard
	cut     bool           // it is there, but this node cannot connect to it
	view    *keyView       // what it says; nil: nothing, because of err
	err     error
	others  []testimony
	silent  []string  // members that did not answer
	heard   time.Time // when one of them was last heard
}

// testimony is what a member has answered.
type testimony struct {
	name string
	view *keyView
}

// all returns what everybody has answered, the node in question first.
func (c *inquest) all() []testimony {
	if c.view == nil {
		return c.others
	}
	return append([]testimony{{c.node, c.view}}, c.others...)
}

// latest returns the latest update of the key that anybody has.
func (c *inquest) latest() (latest keyUpdate, ok bool) {
	for _, w := range c.all() {
		for _, u := range w.view.Updates {
			if !ok || u.Time > latest.Time || u.Time == latest.Time && u.Dot.Compare(latest.Dot) > 0 {
				latest, ok = u, true
			}
		}
	}
	return latest, ok
}

// typeOfSpace returns the type of the space's model, "" if nobody has said it.
func (c *inquest) typeOfSpace() string {
	for _, w := range c.all() {
		if t := w.view.Space.Type; t != "" {
			return t
		}
	}
	return ""
}

// verdict says what all that comes to.
func (c *inquest) verdict() Explanation {
	latest, written := c.latest()
	e := Explanation{Silent: c.silent}
	if written {
		e.Writer, e.Time = latest.Replica, latest.Time.Time()
	}
	switch {
	case c.view == nil:
		e.Cause, e.Text = c.away()
	case !written:
		e.Cause, e.Text = c.unwritten()
	case slices.ContainsFunc(c.view.Updates, func(u keyUpdate) bool { return u.Dot == latest.Dot }):
		e.Cause, e.Text = c.has(latest)
	default:
		e.Cause, e.Text = c.lacks(latest)
		e.Text += c.instead()
	}
	e.Text += c.wrongClock()
	if len(c.silent) > 0 {
		e.Text += fmt.Sprintf("; %s did not answer (last contact %s), so updates held only there are not considered", listed(c.silent), ago(time.Since(c.heard)))
	}
	return e
}

// away explains that the node says nothing.
func (c *inquest) away() (Cause, string) {
	heard := "there has been no contact with it"
	if !c.contact.Heard.IsZero() {
		heard = "the last contact was " + ago(time.Since(c.contact.Heard))
	}
	switch {
	case c.member == nil && c.strange() > 0:
		return CauseUnknown, fmt.Sprintf("no member is called %s; it may have a different encryption key or cluster name, because %d messages were rejected for that reason", c.node, c.strange())
	case c.member == nil:
		return CauseUnknown, fmt.Sprintf("no member is called %s", c.node)
	case c.member.State == transport.Left:
		return CauseAway, c.node + " has left the cluster"
	case c.member.State == transport.Failed && !c.contact.Failed.IsZero():
		return CauseAway, fmt.Sprintf("%s is down or unreachable: it failed %s", c.node, ago(time.Since(c.contact.Failed)))
	case c.member.State == transport.Failed:
		return CauseAway, fmt.Sprintf("%s is down or unreachable: %s", c.node, heard)
	case errors.Is(c.err, errSilent) && c.cut:
		return CauseAway, fmt.Sprintf("%s is alive, but %s cannot connect to it: either the network between them is down, or one rejects the other's certificate or key; check their logs, or ask another node; %s", c.node, c.self, heard)
	case errors.Is(c.err, errSilent):
		return CauseAway, fmt.Sprintf("%s is a member but did not answer; %s", c.node, heard)
	}
	return CauseAway, fmt.Sprintf("%s could not answer: %v", c.node, c.err)
}

// strange returns how many messages of strangers were refused here.
func (c *inquest) strange() uint64 {
	for _, w := range c.others {
		if w.name == c.self {
			return w.view.Strange
		}
	}
	return 0
}

// unwritten explains that nobody has anything of the key.
func (c *inquest) unwritten() (Cause, string) {
	for _, w := range c.all() {
		if s := w.view.Space; s.Refused > 0 {
			return CauseFull, fmt.Sprintf("no node has the key, and %s has rejected writes to %q because the space is full there: it holds %d keys and %d bytes, and the limit is %s",
				w.name, c.space, s.Keys(), s.Bytes, limitsOf(s.Limits))
		}
	}
	if c.view.Early > 0 {
		return CauseClock, "no node that answered has the key; " + c.holdsBack(c.view.Held.Node, c.view.Early)
	}
	if len(c.silent) > 0 && len(c.others) == 0 {
		return CauseAway, c.node + " does not have the key and cannot reach any other node"
	}
	return CauseUnwritten, "no node has the key: either it was never written, or it was deleted or expired and has since been garbage collected"
}

func limitsOf(l engine.Limits) string {
	switch {
	case l.MaxKeys == 0:
		return fmt.Sprintf("%d bytes", l.MaxBytes)
	case l.MaxBytes == 0:
		return fmt.Sprintf("%d keys", l.MaxKeys)
	}
	return fmt.Sprintf("%d keys and %d bytes", l.MaxKeys, l.MaxBytes)
}

// has explains what the node makes of the latest update, which it has.
func (c *inquest) has(latest keyUpdate) (Cause, string) {
	writer, when := latest.Replica.Node, ago(c.now.Sub(latest.Time.Time()))
	switch s := c.view.Space; {
	case latest.Tombstone:
		return CauseDeleted, fmt.Sprintf("%s deleted the key %s", writer, when)
	case latest.Expired:
		return CauseExpired, fmt.Sprintf("the key has expired: %s wrote it %s with a TTL", writer, when)
	case !s.Attached:
		return CauseDetached, fmt.Sprintf("%s has the key but only relays it, because its program has not attached the space %q", c.node, c.space)
	case s.Conflict != "":
		return CauseConflict, fmt.Sprintf("%s has the key, but the model types conflict: %q is a %s there and a %s", c.node, c.space, s.Type, s.Conflict)
	}
	return CauseShown, fmt.Sprintf("%s shows it, as %s wrote it %s", c.node, writer, when)
}

// lacks explains why the node does not have the latest update.
func (c *inquest) lacks(latest keyUpdate) (Cause, string) {
	writer, when := latest.Replica.Node, ago(c.now.Sub(latest.Time.Time()))
	reach := c.view.Reach
	switch {
	case c.view.Barred:
		return CauseRefused, fmt.Sprintf("%s wrote the key %s, but is not permitted to write to %q by Config.MayWrite on %s", writer, when, c.space, c.node)
	case reach.Version >= latest.Version && latest.Tombstone:
		return CauseDeleted, fmt.Sprintf("%s deleted the key %s", writer, when)
	case reach.Version >= latest.Version:
		return CauseDeleted, fmt.Sprintf("%s knows that the key was removed; the members that still have it will catch up", c.node)
	case reach.Early > 0:
		return CauseClock, c.holdsBack(writer, reach.Early)
	case reach.Awaited.Version > 0:
		return CauseAwaits, fmt.Sprintf("%s wrote the key %s, but that write depends on an update from %s that %s has not received yet", writer, when, reach.Awaited.Replica.Node, c.node)
	case reach.Full:
		return CauseFull, fmt.Sprintf("%s cannot accept updates from %s because it has reached the limit on replicas", c.node, writer)
	case reach.Refused:
		return CauseRefused, fmt.Sprintf("%s wrote the key %s, but %s rejects updates from %s: they are unsigned, or %s does not know the signing key (see its log)",
			writer, when, c.node, writer, c.node)
	case c.view.From != "":
		return CauseCatchingUp, fmt.Sprintf("%s wrote the key %s; %s is catching up from %s and has not received that write yet", writer, when, c.node, c.view.From)
	}
	return CauseUnderway, fmt.Sprintf("%s wrote the key %s, and %s has not received that write yet", writer, when, c.node)
}

// instead says what the node shows for now.
func (c *inquest) instead() string {
	for _, u := range c.view.Updates {
		if !u.Tombstone && !u.Expired && c.view.Space.Attached {
			return fmt.Sprintf("; it still shows the value that %s wrote %s", u.Replica.Node, ago(c.now.Sub(u.Time.Time())))
		}
	}
	return ""
}

// holdsBack says that the node waits with what somebody writes.
func (c *inquest) holdsBack(writer string, early clock.Timestamp) string {
	return fmt.Sprintf("%s is holding back updates from %s because their timestamps are %v in the future",
		c.node, writer, early.Time().Sub(c.view.Now).Round(time.Second))
}

// wrongClock names a clock that is wrong.
func (c *inquest) wrongClock() string {
	for _, w := range c.all() {
		if a := w.view.Ahead; a > 0 {
			return fmt.Sprintf("; the clock of %s is %v ahead", w.name, a.Round(time.Second))
		} else if a < 0 {
			return fmt.Sprintf("; the clock of %s is %v behind", w.name, (-a).Round(time.Second))
		}
	}
	return ""
}

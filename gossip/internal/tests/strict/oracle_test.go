//go:build long

package strict

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/sim"
)

// A violation of the first two rules in the package comment wraps one of these errors.
var (
	errWrong   = errors.New("a node lacks the last change of a key")
	errDropped = errors.New("a node dropped a value before its time")
)

// errRetained is a violation of the last rule.
var errRetained = errors.New("a node has not collected its tombstones")

// A span is a range of true times, measured from the start of the run.
type span struct{ earliest, latest time.Duration }

func (s *span) widen(d time.Duration) {
	s.earliest -= d
	s.latest += d
}

// A change is a call that succeeded.
type change struct {
	at      time.Duration
	node    string
	what    string
	dot     clock.Dot // of the last update that the call wrote
	added   int       // the value that it wrote, or 0
	removed []int     // the values that it deleted or replaced
	expiry  *span     // when the added value expires, or nil

	isShared    bool // another node has shown its effect
	isForgotten bool // its node has lost its disk since
	isImplied   bool // it is the end of a process, and not a call
	followsTTL  bool // the removed values had expired, so the call did not remove them
	shortens    bool // it has certainly shortened the key's life, or has renewed a value that did
}

// A key records the changes of one key. It never gets the same value twice.
type key struct {
	*dataType
	name    string
	creator string
	history []change
	want    []int            // the result of the changes, until it expires
	shown   map[string][]int // the values that each node has shown since it last started

	// isReused allows writes after a delete or an expiry. Most keys are left alone, because such a
	// write would cover up a deleted value that has come back.
	isReused bool

	// isOld is set if every node had the key before the first fault.
	isOld bool

	// mayBeLost is set if a lost disk may have had the only copy of a change (W1, D2). The nodes
	// must still agree.
	mayBeLost bool
}

func (k *key) last() change { return k.history[len(k.history)-1] }

func (k *key) wasChangedBy(node string) bool {
	return slices.ContainsFunc(k.history, func(ch change) bool { return ch.node == node })
}

// describe returns what a node shows, and the history that it contradicts.
func (k *key) describe(n *sim.Node, got, want []int) string {
	var b strings.Builder
	fmt.Fprintf(&b, "%s shows %s/%s = %v, want %v, after:", n.Name(), k.space, k.name, got, want)
	for _, ch := range k.history {
		fmt.Fprintf(&b, "\n\t%v: %s: %s", ch.at, ch.node, ch.what)
	}
	return b.String()
}

// An oracle works out what the nodes may show, from the calls and the faults.
type oracle struct {
	keys []*key

	wrongNode  string        // the node whose clock has been set wrong, or empty
	clockError time.Duration // how far that clock was ahead; negative if it was behind
	isRestored bool          // the node has since restarted with the right clock
	mayAdopt   bool          // the node is a member, and the faults have not ended
}

// record adds a change to the history of k.
func (o *oracle) record(k *key, ch change) {
	if k.history == nil {
		o.keys = append(o.keys, k)
	}
	k.history = append(k.history, ch)

	k.want = without(k.want, ch.removed)
	if ch.added != 0 {
		k.want = append(k.want, ch.added)
	}
}

// setClock records that the clock of a node has been set ahead by offset, which may be negative.
// The writes that no other node has yet may expire by that clock.
func (o *oracle) setClock(node string, offset time.Duration) {
	o.wrongNode = node
	o.clockError = offset
	o.mayAdopt = !strings.HasPrefix(node, clientPrefix)

	for _, k := range o.keys {
		if ch := k.last(); ch.node == node && ch.expiry != nil && !ch.isShared {
			ch.expiry.earliest -= max(offset, 0)
		}
	}
}

// expiryOf returns the possible expiry times of a value that node writes now.
func (o *oracle) expiryOf(node string, now, ttl time.Duration) *span {
	expiry := &span{now + ttl - clock.Tolerance, now + ttl + clock.Tolerance}
	switch {
	case node == o.wrongNode: // it may use either time, and may correct the write later
		expiry.widen(o.clockError.Abs())
	case o.mayAdopt: // it may hear only the wrong clock, and use that time
		expiry.latest += max(o.clockError, 0)
	}
	return expiry
}

// keptExpiry returns the possible expiry times of k after node rewrites its value. They stay the
// same, unless the writer's own clock is wrong, as in expiryOf.
func (o *oracle) keptExpiry(node string, k *key) *span {
	expiry := *k.last().expiry
	if node == o.wrongNode {
		expiry.widen(o.clockError.Abs())
	}
	return &expiry
}

// lead returns how early n may expire values. Expiry is final within a process, so a fast clock has
// this effect until its node restarts with the right time.
func (o *oracle) lead(n *sim.Node) time.Duration {
	if n.Name() != o.wrongNode || o.isRestored {
		return 0
	}
	return max(o.clockError, 0)
}

// mayHaveExpired reports whether n may regard k as expired.
func (o *oracle) mayHaveExpired(k *key, n *sim.Node, now time.Duration) bool {
	expiry := k.last().expiry
	return expiry != nil && now+o.lead(n) >= expiry.earliest
}

// hasExpired reports whether the TTL of k has certainly ended.
func (k *key) hasExpired(now time.Duration) bool {
	expiry := k.last().expiry
	return expiry != nil && now > expiry.latest
}

// endProcess records that the process of a node has ended. Its disk may lack what it had received.
func (o *oracle) endProcess(node string, now time.Duration) {
	for _, k := range o.keys {
		delete(k.shown, node)
		if k.perProcess && k.creator == node {
			o.record(k, change{at: now, node: node, what: "restart", removed: k.want, isImplied: true})
		}
	}
}

// loseDisk records that a node has lost its state.
func (o *oracle) loseDisk(node string) {
	for _, k := range o.keys {
		for i, ch := range k.history {
			if ch.node != node {
				continue
			}
			k.history[i].isForgotten = true
			if !ch.isShared && !k.perProcess { // presence ends with its process anyway
				k.mayBeLost = true
			}
		}
	}
}

// observe reads a running node. It returns an error if the node has stopped showing a value that
// no call has removed, and whose TTL has not ended.
func (o *oracle) observe(n *sim.Node, now time.Duration) error {
	for _, k := range o.keys {
		m := n.Model(k.space)
		if m == nil || !o.isSteady(k) {
			continue
		}

		got := k.read(m, k)
		gone := without(k.shown[n.Name()], got)
		isWanted := func(value int) bool { return slices.Contains(k.want, value) }
		if slices.ContainsFunc(gone, isWanted) && !o.mayHaveExpired(k, n, now) {
			return fmt.Errorf("at %v: %w: %s", now, errDropped, k.describe(n, got, k.want))
		}

		k.markShared(n.Name(), got, gone)
		k.shown[n.Name()] = append(gone, got...)
	}
	return nil
}

// isSteady reports whether the values of k must stay visible without interruption. Presence is
// hidden while its writer is unreachable, and a write whose timestamp is corrected is withdrawn
// until its copy arrives (C1).
func (o *oracle) isSteady(k *key) bool {
	mayBeCorrected := k.wasChangedBy(o.wrongNode)
	return !k.perProcess && !k.mayBeLost && !mayBeCorrected
}

// markShared marks the changes that have reached a node, given the values that it shows, and those
// that it no longer shows.
func (k *key) markShared(node string, got, gone []int) {
	for i, ch := range k.history {
		showsWrite := slices.Contains(got, ch.added)
		showsDelete := ch.added == 0 && len(without(ch.removed, gone)) == 0
		if ch.node != node && (showsWrite || showsDelete) {
			k.history[i].isShared = true
		}
	}
}

// check returns an error unless every node shows the last change of every key.
func (o *oracle) check(nodes []*sim.Node, now time.Duration) error {
	for _, k := range o.keys {
		var err error
		if k.mayBeLost {
			err = o.checkAgreement(k, nodes)
		} else {
			err = o.checkResult(k, nodes, now)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// checkResult returns an error unless every node shows the result of the changes of k.
func (o *oracle) checkResult(k *key, nodes []*sim.Node, now time.Duration) error {
	want := k.want
	if k.hasExpired(now) {
		want = nil
	}

	for _, n := range nodes {
		got := k.read(n.Model(k.space), k)
		isExpired := len(got) == 0 && o.mayHaveExpired(k, n, now)
		if !slices.Equal(got, want) && !isExpired {
			return fmt.Errorf("%w: %s", errWrong, k.describe(n, got, want))
		}
	}
	return nil
}

// checkAgreement returns an error unless the nodes that agree on the time show the same for k.
func (o *oracle) checkAgreement(k *key, nodes []*sim.Node) error {
	hadTTL := slices.ContainsFunc(k.history, func(ch change) bool { return ch.expiry != nil })
	mayHide := func(n *sim.Node) bool { return hadTTL && o.lead(n) > 0 }
	nodes = slices.DeleteFunc(slices.Clone(nodes), mayHide)

	want := k.read(nodes[0].Model(k.space), k)
	for _, n := range nodes[1:] {
		if got := k.read(n.Model(k.space), k); !slices.Equal(got, want) {
			return fmt.Errorf("%w: unlike %s, %s", errWrong, nodes[0].Name(), k.describe(n, got, want))
		}
	}
	return nil
}

// without returns a copy of all that lacks the elements of some.
func without[T comparable](all, some []T) []T {
	return slices.DeleteFunc(slices.Clone(all), func(v T) bool { return slices.Contains(some, v) })
}

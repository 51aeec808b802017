//go:build long || race

package outages

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"
)

const (
	// absent stands for the label of a key that has no value.
	absent = "absent"

	// deliveryTime is how long an operation may take to reach the connected nodes.
	deliveryTime = 5 * time.Second

	// newKeyRoom is the memory in which nodes must remember the deletes of keys that were created
	// during a long outage. Each takes keyOverhead bytes besides its key, so about 10,000 fit.
	newKeyRoom  = 2 << 20
	keyOverhead = 200
)

// An operation is a write or delete that a node has accepted.
type operation struct {
	label  string // identifies the value among those of its key
	at     time.Time
	node   string
	cutOff bool
	delete bool
	ttl    time.Duration

	// shortens is set if the write has certainly shortened the life of its key, as its node knew it,
	// or has renewed a value that did.
	shortens bool
}

// isLive reports whether the operation wrote a value that has not expired.
func (op operation) isLive(now time.Time) bool {
	expired := op.ttl > 0 && !now.Before(op.at.Add(op.ttl))
	return !op.delete && !expired
}

// isExpiring reports whether the value expires so close to now that nodes may differ.
func (op operation) isExpiring(now time.Time) bool {
	return op.ttl > 0 && now.Sub(op.at.Add(op.ttl)).Abs() < time.Second
}

func (op operation) String() string {
	action := "sets " + op.label
	if op.delete {
		action = "deletes"
	}
	if op.ttl > 0 {
		action += fmt.Sprintf(" for %v", op.ttl)
	}
	node := op.node
	if op.cutOff {
		node += " (cut off)"
	}
	return fmt.Sprintf("%s %s %s", timestamp(op.at), node, action)
}

// A history is the operations on one key, oldest first.
type history struct {
	key string
	ops []operation

	// mayReturn is set if both sides created the key during an outage of at least removeAfter, and
	// there were too many keys to remember all deletes. The nodes must still agree.
	mayReturn bool
}

func (h *history) last() operation { return h.ops[len(h.ops)-1] }

// isSettled reports whether all nodes must have the key's last operation, and none of its values is expiring.
func (h *history) isSettled(now time.Time) bool {
	recent := now.Sub(h.last().at) < deliveryTime
	expiring := slices.ContainsFunc(h.ops, func(op operation) bool { return op.isExpiring(now) })
	return !recent && !expiring
}

// isContested reports whether the key ends with a delete or an expired value that must beat a live
// write from the other side of an outage that lasted from start until now.
func (h *history) isContested(start, now time.Time) bool {
	last := h.last()
	if last.isLive(now) {
		return false
	}
	for _, op := range slices.Backward(h.ops) {
		if op.cutOff != last.cutOff {
			return !op.at.Before(start) && op.isLive(now)
		}
	}
	return false
}

// isCreatedTwice reports whether the key is newer than the start of an outage, and both sides have
// changed it.
func (h *history) isCreatedTwice(start time.Time) bool {
	first := h.ops[0]
	isAcross := func(op operation) bool { return op.cutOff != first.cutOff }
	return !first.at.Before(start) && slices.ContainsFunc(h.ops, isAcross)
}

// An oracle decides what nodes must show, from the operations and the times of the outages alone.
type oracle struct {
	byKey     map[string]*history
	histories []*history // in order of creation
	weight    int        // the memory that the tombstones of all keys would take

	outageStart time.Time // of the current or latest outage
	isInOutage  bool

	// guards lists the contested deletes that nodes had at the latest heal.
	guards []guard
}

// A guard says that a node has a delete or an expired value, so it must not show the key until the
// key is written again.
type guard struct {
	node    *node
	history *history
	ops     int // the length of the history at the heal
}

func newOracle() *oracle { return &oracle{byKey: map[string]*history{}} }

// nextLabel returns the label for the next operation on a key.
func (o *oracle) nextLabel(key string) string {
	h := o.byKey[key]
	if h == nil {
		return "v0"
	}
	return fmt.Sprint("v", len(h.ops))
}

func (o *oracle) record(key string, op operation) {
	h := o.byKey[key]
	if h == nil {
		h = &history{key: key}
		o.byKey[key] = h
		o.histories = append(o.histories, h)
		o.weight += len(key) + keyOverhead
	}
	h.ops = append(h.ops, op)
}

// beginOutage records that an outage begins now.
func (o *oracle) beginOutage() {
	o.outageStart = time.Now()
	o.isInOutage = true
}

func (o *oracle) hasHadOutage() bool { return !o.outageStart.IsZero() }

// endOutage records the end of an outage. Call it just before the heal. It returns the numbers of
// writes that a delete or an expired value from the other side has to beat: those of the minority,
// and those of the majority.
func (o *oracle) endOutage(nodes []*node) (ofMinority, ofMajority int) {
	now := time.Now()
	mayForget := now.Sub(o.outageStart) >= removeAfter && o.weight > newKeyRoom
	o.isInOutage = false
	o.guards = nil

	for _, h := range o.histories {
		if mayForget && h.isCreatedTwice(o.outageStart) {
			h.mayReturn = true
		}
		if !h.isContested(o.outageStart, now) {
			continue
		}
		if h.last().cutOff {
			ofMajority++
		} else {
			ofMinority++
		}
		if !h.mayReturn && h.isSettled(now) {
			o.addGuards(h, nodes)
		}
	}
	return ofMinority, ofMajority
}

// addGuards guards a deleted key on the nodes on the side of the delete.
func (o *oracle) addGuards(h *history, nodes []*node) {
	for _, n := range nodes {
		if n.cutOff == h.last().cutOff {
			o.guards = append(o.guards, guard{node: n, history: h, ops: len(h.ops)})
		}
	}
}

// checkGuards returns the keys that have come back on a node that had their deletes. It reports each guard only once.
func (o *oracle) checkGuards(nodes []*node) findings {
	found := findings{}
	o.guards = slices.DeleteFunc(o.guards, func(g guard) bool {
		if len(g.history.ops) > g.ops {
			return true
		}
		revived := read(g.node, g.history.key) != absent
		if revived {
			found.add("came back on a node that had the last operation", g.history, nodes)
		}
		return revived
	})
	return found
}

// check returns the settled keys for which the nodes break a rule.
func (o *oracle) check(nodes []*node) findings {
	now := time.Now()
	found := findings{}
	labels := make([]string, len(nodes))
	allShow := func(want string) bool {
		return !slices.ContainsFunc(labels, func(label string) bool { return label != want })
	}
	for _, h := range o.histories {
		if !h.isSettled(now) {
			continue
		}
		for i, n := range nodes {
			labels[i] = read(n, h.key)
		}
		last := h.last()
		switch {
		case last.isLive(now):
			if !allShow(last.label) {
				found.add("lack their last write", h, nodes)
			}
		case h.mayReturn || allShow(absent):
		case last.delete:
			found.add("are present after their delete", h, nodes)
		default:
			found.add("are present after their last write has expired", h, nodes)
		}
		if !allShow(labels[0]) {
			found.add("differ between nodes", h, nodes)
		}
	}
	return found
}

// findings maps the description of each broken rule to the keys that break it.
type findings map[string]*finding

type finding struct {
	keys    map[string]bool
	example string
}

func (f findings) add(rule string, h *history, nodes []*node) {
	if f[rule] == nil {
		f[rule] = &finding{keys: map[string]bool{}, example: describe(h, nodes)}
	}
	f[rule].keys[h.key] = true
}

func (f findings) String() string {
	var b strings.Builder
	for _, rule := range slices.Sorted(maps.Keys(f)) {
		fmt.Fprintf(&b, "\n%d keys %s, such as %s", len(f[rule].keys), rule, f[rule].example)
	}
	return b.String()
}

// describe returns a key's history, and what each node shows.
func describe(h *history, nodes []*node) string {
	var b strings.Builder
	b.WriteString(strings.TrimSpace(h.key))
	for _, op := range h.ops {
		fmt.Fprintf(&b, "\n\t%v", op)
	}
	fmt.Fprintf(&b, "\n\t%s nodes show", timestamp(time.Now()))
	for _, n := range nodes {
		fmt.Fprintf(&b, " %s=%s", n, read(n, h.key))
	}
	return b.String()
}

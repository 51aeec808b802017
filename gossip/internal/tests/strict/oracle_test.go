package strict

import (
	"errors"
	"fmt"
	"math/rand"
	"slices"
	"strings"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/sim"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// A key records the changes of one key. It never has the same value twice, so a node that shows want has seen its last change.
type key struct {
	*dataType
	name    string
	creator string
	want    []int // empty once the key is deleted or will expire
	history []string
}

// An oracle makes the changes, and knows their results.
type oracle struct {
	rng       *rand.Rand
	types     []*dataType
	keys      []*key
	lastValue int

	// wrongClocks restricts each key to the node that created it, and rules out TTLs. A wrong clock on a node that is cut off
	// can reorder the changes of different nodes, and postpone an expiry by as much as it is ahead.
	wrongClocks bool
}

// errWrong is wrapped by the errors of check.
var errWrong = errors.New("a node lacks the last change of a key")

// change makes a random change on n, unless n refuses it. A call that fails must change nothing.
func (o *oracle) change(n *sim.Node, at time.Duration) error {
	k := o.chooseKey(n)
	if n.Model(k.space) == nil {
		return nil
	}
	err := o.apply(n, k, at)
	for _, refusal := range []error{sim.ErrDown, engine.ErrClock, engine.ErrJoining} {
		if errors.Is(err, refusal) {
			return nil
		}
	}
	return err
}

// create writes a new key on n, which must accept it.
func (o *oracle) create(n *sim.Node, at time.Duration) error { return o.apply(n, o.newKey(n), at) }

// apply changes k on n, and records the change if the call succeeds.
func (o *oracle) apply(n *sim.Node, k *key, at time.Duration) error {
	what, want, err := o.changeKey(n.Model(k.space), k)
	if err != nil {
		return fmt.Errorf("%s: %s in %s/%s: %w", n.Name(), what, k.space, k.name, err)
	}
	if k.history == nil {
		o.keys = append(o.keys, k)
	}
	k.want = want
	k.history = append(k.history, fmt.Sprintf("%v: %s: %s", at, n.Name(), what))
	return nil
}

// chooseKey returns a new key, or one whose last change n has seen.
func (o *oracle) chooseKey(n *sim.Node) *key {
	current := slices.DeleteFunc(slices.Clone(o.keys), func(k *key) bool { return !o.mayChange(n, k) })
	if len(current) > 0 && !chance(o.rng, 3) {
		return pick(o.rng, current...)
	}
	return o.newKey(n)
}

// newKey returns an unused key of a random type, or the key of n if the type allows only one.
func (o *oracle) newKey(n *sim.Node) *key {
	t := pick(o.rng, o.types...)
	for _, k := range o.keys {
		if t.onePerNode && k.dataType == t && k.creator == n.Name() {
			return k
		}
	}
	return &key{dataType: t, name: fmt.Sprint("k", len(o.keys)), creator: n.Name()}
}

func (o *oracle) mayChange(n *sim.Node, k *key) bool {
	if (o.wrongClocks || k.perProcess) && k.creator != n.Name() {
		return false
	}
	m := n.Model(k.space)
	return m != nil && len(k.want) > 0 && slices.Equal(k.read(m, k), k.want)
}

// changeKey changes k in m. It returns a description of the change, and the value that the key must end with.
func (o *oracle) changeKey(m model.Model, k *key) (what string, want []int, err error) {
	o.lastValue++
	value := o.lastValue
	exists := len(k.want) > 0
	switch {
	case exists && k.removeFirst != nil && chance(o.rng, 4):
		return "remove the first", k.want[1:], k.removeFirst(m, k)
	case exists && k.remove != nil && chance(o.rng, 2):
		return "delete", nil, k.remove(m, k)
	case k.expires && !o.wrongClocks && (!exists || k.replaces) && chance(o.rng, 5):
		ttl := between(o.rng, time.Millisecond, maxTTL)
		return fmt.Sprintf("write %d for %v", value, ttl), nil, k.write(m, k, value, ttl)
	}
	return fmt.Sprint("write ", value), k.combine(k.want, value), k.write(m, k, value, 0)
}

// endProcess records that the process of a node has ended.
func (o *oracle) endProcess(node string, at time.Duration) {
	for _, k := range o.keys {
		if k.perProcess && k.creator == node {
			k.want = nil
			k.history = append(k.history, fmt.Sprintf("%v: %s: restart", at, node))
		}
	}
}

// check returns an error unless every node shows the last change of every key.
func (o *oracle) check(nodes []*sim.Node) error {
	for _, k := range o.keys {
		for _, n := range nodes {
			if got := k.read(n.Model(k.space), k); !slices.Equal(got, k.want) {
				return fmt.Errorf("%w: %s shows %s/%s = %v, want %v, after:\n\t%s",
					errWrong, n.Name(), k.space, k.name, got, k.want, strings.Join(k.history, "\n\t"))
			}
		}
	}
	return nil
}

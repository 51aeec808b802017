package blob

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"strings"
	"sync"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// A Pin keeps a blob in the cluster.
type Pin struct {
	Ref Ref
	// Copies is the number of nodes that should have the blob. If a blob has several pins, the largest
	// number applies.
	Copies int
}

const (
	maxName = 1024 // bytes

	// pinTimeout is how long a store waits for a pin to arrive by gossip, before it refuses a request.
	pinTimeout = 5 * time.Second
)

// The keys that the stores themselves add to the pins. Those with a zero byte are hidden from programs, and
// release 0.4 ignores those that start with one.
const (
	hiddenPrefix    = "\x00"
	stagedPrefix    = hiddenPrefix + "put/"  // and a random ID: the temporary pin of a Put in progress
	claimPrefix     = hiddenPrefix + "lost/" // see recovery
	recoveredPrefix = "recovered/"           // and a reference; see recovery
	pendingSuffix   = "\x00pending"          // after a name: a blob with too few copies to replace that name's
)

func checkName(name string) error {
	if name == "" || len(name) > maxName || strings.Contains(name, "\x00") {
		return fmt.Errorf("a name must have 1 to %d bytes, and no zero byte", maxName)
	}
	return nil
}

func checkPin(name string, copies int) error {
	if copies < 1 {
		return fmt.Errorf("the number of copies is %d, but must be at least 1", copies)
	}
	return checkName(name)
}

// A pinSet holds the pins of the whole cluster, by name.
type pinSet struct {
	node    *gossip.Node
	m       model.Map[Pin] // the model of PinsSpace
	claimed chan struct{}  // capacity 1; signals a new claim

	names sync.Map // by Ref, the name that pinned it last; see find
}

// isAttached reports whether m is in use. Otherwise it reads as empty, and proves nothing.
func (p *pinSet) isAttached() bool { return p.node.Model(PinsSpace) == &p.m }

// watch follows the changes of the pins until ctx ends.
func (p *pinSet) watch(ctx context.Context) {
	for c := range p.m.Watch(ctx, model.WatchConfig{State: true}) {
		p.names.CompareAndDelete(c.Old.Ref, c.Key)
		switch {
		case c.Deleted:
		case checkName(c.Key) == nil:
			p.names.Store(c.Value.Ref, c.Key)
		case strings.HasPrefix(c.Key, claimPrefix):
			select {
			case p.claimed <- struct{}{}:
			default:
			}
		}
	}
}

// find returns the latest pin of a blob in constant time. It may miss a pin that byRef would return.
func (p *pinSet) find(ref Ref) (namedPin, bool) {
	if name, ok := p.names.Load(ref); ok {
		if pin, _ := p.m.Get(name.(string)); pin.Ref == ref {
			return namedPin{pin, name.(string)}, true
		}
	}
	return namedPin{}, false
}

func (p *pinSet) all() iter.Seq2[string, Pin] {
	return func(yield func(string, Pin) bool) {
		for name, pin := range p.m.All() {
			if !strings.Contains(name, "\x00") && !yield(name, pin) {
				return
			}
		}
	}
}

// A namedPin is a pin with its name.
type namedPin struct {
	Pin
	name string
}

// request returns a request that concerns the pin.
func (p namedPin) request(op op) request { return request{header{Op: op, Ref: p.Ref}, p.name} }

func (p namedPin) isRecovered() bool { return strings.HasPrefix(p.name, recoveredPrefix) }

// byRef returns the pin with the most copies for each pinned blob, and the copies that temporary pins request.
func (p *pinSet) byRef() (pins map[Ref]namedPin, staged map[Ref]int) {
	pins, staged = map[Ref]namedPin{}, map[Ref]int{}
	previous := ""
	for name, pin := range p.m.All() {
		base, isPending := strings.CutSuffix(name, pendingSuffix)
		switch pin.Copies = max(pin.Copies, 1); {
		case strings.HasPrefix(name, stagedPrefix):
			staged[pin.Ref] = max(staged[pin.Ref], pin.Copies)
		case strings.HasPrefix(name, hiddenPrefix):
		case isPending && base != previous: // a node that did not know of this key has removed the name
		case pin.Copies > pins[pin.Ref].Copies:
			pins[pin.Ref] = namedPin{pin, name}
		}
		previous = name
	}
	return pins, staged
}

// dropPending unpins the blob that failed to replace a name, if there is one.
func (p *pinSet) dropPending(ctx context.Context, name string) error {
	if _, ok := p.m.Get(name + pendingSuffix); !ok {
		return nil
	}
	return p.m.Delete(ctx, name+pendingSuffix)
}

// holds reports whether name pins ref.
func (p *pinSet) holds(name string, ref Ref) bool {
	pin, ok := p.m.Get(name)
	return ok && pin.Ref == ref
}

// await waits until name pins ref. A store must know the pin before it confirms a copy. Otherwise, it
// might delete the copy as unpinned, or leave without handing it off.
func (p *pinSet) await(ctx context.Context, name string, ref Ref) error {
	ctx, cancel := context.WithTimeout(ctx, pinTimeout)
	defer cancel()
	for delay := time.Millisecond; !p.holds(name, ref); delay = min(2*delay, 100*time.Millisecond) {
		if !pause(ctx, delay) {
			return errors.New("the pin has not arrived, or has changed")
		}
	}
	return nil
}

// Lookup returns the pin with the given name. Like any replicated value, a pin takes a moment to reach
// the other nodes.
func (s *Store) Lookup(name string) (pin Pin, ok bool) {
	if checkName(name) != nil {
		return Pin{}, false
	}
	return s.pins.m.Get(name)
}

// Pins returns an iterator over all pins in the cluster, in order of name.
func (s *Store) Pins() iter.Seq2[string, Pin] { return s.pins.all() }

// Unpin removes the pin with the given name, if there is one. Once a blob has no pin, the stores delete
// their copies; see Config.KeepUnpinned.
func (s *Store) Unpin(ctx context.Context, name string) error {
	err := checkName(name)
	if err == nil {
		err = s.life.do(ctx, func(ctx context.Context) error {
			return cmp.Or(s.pins.m.Delete(ctx, name), s.pins.dropPending(ctx, name))
		})
	}
	if err != nil {
		return fmt.Errorf("blob: unpin %.100q: %w", name, err)
	}
	return nil
}

package blob

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"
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
	hiddenPrefix  = "\x00"
	stagedPrefix  = hiddenPrefix + "put/" // and a random ID: the temporary pin of a Put in progress
	pendingSuffix = "\x00pending"         // follows a name, and pins a blob that had too few copies to replace the name's blob

	// A claim replaces a lost pin. Its key is recoveredPrefix, the reference, claimSeparator, and the writeID of
	// the lost pin. Programs see only the part before the separator. See recovery.
	recoveredPrefix = "recovered/"
	claimSeparator  = "\x00lost "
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
	node *gossip.Node
	m    model.Map[Pin] // the model of PinsSpace

	mu    sync.Mutex
	names map[Ref][]string // the keys that pin each blob, as far as watch has seen them
}

// isAttached reports whether m is in use. Otherwise it reads as empty, and proves nothing.
func (p *pinSet) isAttached() bool { return p.node.Model(PinsSpace) == &p.m }

// watch follows the changes of the pins until ctx ends.
func (p *pinSet) watch(ctx context.Context) {
	for c := range p.m.Watch(ctx, model.WatchConfig{State: true}) {
		if !strings.HasPrefix(c.Key, hiddenPrefix) {
			p.index(c)
		}
	}
}

func (p *pinSet) index(c model.MapChange[Pin]) {
	p.mu.Lock()
	defer p.mu.Unlock()
	old := c.Old.Ref
	if p.names[old] = slices.DeleteFunc(p.names[old], func(name string) bool { return name == c.Key }); len(p.names[old]) == 0 {
		delete(p.names, old)
	}
	if !c.Deleted {
		p.names[c.Value.Ref] = append(p.names[c.Value.Ref], c.Key)
	}
}

// find is like byRef for one blob. It may miss a pin that has just arrived.
func (p *pinSet) find(ref Ref) (best namedPin, ok bool) {
	p.mu.Lock()
	names := slices.Clone(p.names[ref])
	p.mu.Unlock()
	for _, name := range names {
		if pin, _ := p.m.Get(name); pin.Ref == ref && pin.Copies > best.Copies && !p.isVoid(name) {
			best, ok = namedPin{pin, name}, true
		}
	}
	return best, ok
}

// isVoid reports whether a key pins nothing: it claims that a write was lost which this node has, or it is
// pending for a name that has been removed.
func (p *pinSet) isVoid(key string) bool {
	if name, ok := strings.CutSuffix(key, pendingSuffix); ok {
		_, exists := p.m.Get(name)
		return !exists
	}
	_, lost, ok := strings.Cut(key, claimSeparator)
	return ok && p.hasSeen(writeID(lost))
}

// all returns the pins that programs see.
func (p *pinSet) all() iter.Seq2[string, Pin] {
	return func(yield func(string, Pin) bool) {
		previous := "" // the claims for a name sort directly after it
		for key, pin := range p.m.All() {
			name, _, _ := strings.Cut(key, claimSeparator)
			if name == previous || strings.Contains(name, "\x00") || p.isVoid(key) {
				continue
			}
			if previous = name; !yield(name, pin) {
				return
			}
		}
	}
}

// claims returns the keys of the claims that programs see under a name.
func (p *pinSet) claims(name string) (keys []string) {
	if strings.HasPrefix(name, recoveredPrefix) {
		for key := range p.m.Prefix(name + claimSeparator) {
			keys = append(keys, key)
		}
	}
	return keys
}

// A namedPin is a pin with its name.
type namedPin struct {
	Pin
	name string
}

// request returns a request that concerns the pin.
func (p namedPin) request(op op) request { return request{header{Op: op, Ref: p.Ref}, p.name} }

func (p namedPin) isClaim() bool   { return strings.Contains(p.name, claimSeparator) }
func (p namedPin) isPending() bool { return strings.HasSuffix(p.name, pendingSuffix) }

// label returns the pin's name for errors and logs.
func (p namedPin) label() string {
	name, _, _ := strings.Cut(p.name, "\x00")
	if p.isPending() {
		return "failed replacement of " + name
	}
	return name
}

// byRef returns the pin with the most copies for each pinned blob, and the copies that temporary pins request.
// A void claim counts until it is deleted, because the write that voids it may have arrived during the call.
func (p *pinSet) byRef() (pins map[Ref]namedPin, staged map[Ref]int) {
	pins, staged = map[Ref]namedPin{}, map[Ref]int{}
	for name, pin := range p.m.All() {
		switch pin.Copies = max(pin.Copies, 1); {
		case strings.HasPrefix(name, stagedPrefix):
			staged[pin.Ref] = max(staged[pin.Ref], pin.Copies)
		case strings.HasPrefix(name, hiddenPrefix), strings.HasSuffix(name, pendingSuffix) && p.isVoid(name):
		case pin.Copies > pins[pin.Ref].Copies:
			pins[pin.Ref] = namedPin{pin, name}
		}
	}
	return pins, staged
}

// dropHidden removes the pending pin and the claims of a name.
func (p *pinSet) dropHidden(ctx context.Context, name string) error {
	for _, key := range append(p.claims(name), name+pendingSuffix) {
		if _, ok := p.m.Get(key); ok {
			if err := p.m.Delete(ctx, key); err != nil {
				return err
			}
		}
	}
	return nil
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
	for _, key := range append([]string{name}, s.pins.claims(name)...) {
		if pin, ok := s.pins.m.Get(key); ok && !s.pins.isVoid(key) {
			return pin, true
		}
	}
	return Pin{}, false
}

// Pins returns an iterator over all pins in the cluster, in order of name.
func (s *Store) Pins() iter.Seq2[string, Pin] { return s.pins.all() }

// Unpin removes the pin with the given name, if there is one. Once a blob has no pin, the stores delete
// their copies; see Config.KeepUnpinned.
func (s *Store) Unpin(ctx context.Context, name string) error {
	err := checkName(name)
	if err == nil {
		err = s.life.do(ctx, func(ctx context.Context) error {
			return cmp.Or(s.pins.m.Delete(ctx, name), s.pins.dropHidden(ctx, name))
		})
	}
	if err != nil {
		return fmt.Errorf("blob: unpin %.100q: %w", name, err)
	}
	return nil
}

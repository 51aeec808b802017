package blob

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"log/slog"
	"strings"
	"time"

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

	// markPrefix is the prefix of the marker key that each directory adds to the pins; see recoverLost.
	markPrefix = "\x00"

	// pinTimeout is how long a store waits for a pin to arrive by gossip, before it refuses a request.
	pinTimeout = 5 * time.Second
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
	m model.Map[Pin] // the model of PinsSpace
}

func (p *pinSet) all() iter.Seq2[string, Pin] {
	return func(yield func(string, Pin) bool) {
		for name, pin := range p.m.All() {
			if !strings.HasPrefix(name, markPrefix) && !yield(name, pin) {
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

// byRef returns the pin with the most copies for each pinned blob.
func (p *pinSet) byRef() map[Ref]namedPin {
	pins := map[Ref]namedPin{}
	for name, pin := range p.all() {
		if pin.Copies = max(pin.Copies, 1); pin.Copies > pins[pin.Ref].Copies {
			pins[pin.Ref] = namedPin{pin, name}
		}
	}
	return pins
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

// recoverLost guards against the loss of all pins, as happens when a cluster without gossip.Config.Dir
// restarts. The directory's copies would then look unpinned, and be deleted.
//
// To detect the loss, each directory adds a marker key to the pins. If the marker is missing, recoverLost
// pins each complete copy that has no pin.
func (p *pinSet) recoverLost(ctx context.Context, dir *directory, log *slog.Logger) error {
	if p.isMarkedBy(dir) {
		return nil
	}
	pinned, n := p.byRef(), 0
	for _, l := range dir.list() {
		if _, ok := pinned[l.ref]; !ok && l.complete {
			if err := p.m.Set(ctx, "recovered/"+l.ref.String(), Pin{Ref: l.ref, Copies: 1}); err != nil {
				return err
			}
			n++
		}
	}
	if n > 0 {
		log.Warn(`blob: the cluster has lost its pins, so this node's copies are now pinned under "recovered/"`, "blobs", n)
	}
	return p.m.Set(ctx, markPrefix+dir.id, Pin{})
}

// isMarkedBy reports whether the pins include a directory's marker. If they do not, the pins may have been
// lost, so a copy without a pin must not be deleted.
func (p *pinSet) isMarkedBy(dir *directory) bool {
	_, ok := p.m.Get(markPrefix + dir.id)
	return ok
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
		err = s.life.do(ctx, func(ctx context.Context) error { return s.pins.m.Delete(ctx, name) })
	}
	if err != nil {
		return fmt.Errorf("blob: unpin %.100q: %w", name, err)
	}
	return nil
}

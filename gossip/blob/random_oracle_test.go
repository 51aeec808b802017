//go:build long || race

package blob_test

import (
	"bytes"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/blob"
)

// A sample is a blob that the test has tried to store.
type sample struct {
	ref       blob.Ref
	file      []byte
	destroyed bool // an injected fault has taken the last intact copy
}

func (s *sample) data() []byte { return s.file[:s.ref.Size] }

// A pinWrite is a call that has changed a name, or may have.
type pinWrite struct {
	name    string
	blob    *sample // nil for Unpin
	copies  int
	knownTo map[*machine]bool
	lost    bool // all nodes that had the write may have lost their state

	// heardBy is like knownTo, but keeps the nodes that have lost their state, because their stores
	// can recover the pin.
	heardBy map[*machine]bool

	// unprotected is set if an injected fault has left only copies on nodes that have never heard
	// of the pin. Those nodes may delete them.
	unprotected bool
}

// mayBeGone reports whether injected faults excuse the loss of the pinned blob.
func (w *pinWrite) mayBeGone() bool { return w.blob.destroyed || w.unprotected }

func (w *pinWrite) String() string {
	if w.blob == nil {
		return w.name + "=nothing"
	}
	return fmt.Sprintf("%s=%.6s*%d", w.name, w.blob.ref, w.copies)
}

// An oracle derives what the stores must keep from the results of calls, the injected faults, and the files.
type oracle struct {
	machines []*machine
	samples  []*sample
	writes   []*pinWrite
	// allowed has, for each name, the last confirmed write and the later ones that were entitled to replace it.
	allowed map[string][]*pinWrite
}

// holders returns the machines, running or not, that have an intact copy.
func (o *oracle) holders(s *sample) []*machine {
	return slices.DeleteFunc(slices.Clone(o.machines), func(m *machine) bool {
		b, err := os.ReadFile(filepath.Join(m.diskPath(), s.ref.String()+".data"))
		return err != nil || !bytes.Equal(b, s.file)
	})
}

func (o *oracle) begin(m *machine, name string, s *sample, copies int) *pinWrite {
	w := &pinWrite{name: name, blob: s, copies: copies, knownTo: map[*machine]bool{m: true}}
	w.heardBy = maps.Clone(w.knownTo)
	o.writes = append(o.writes, w)
	return w
}

// pinned records the result of a Put or Pin. A failed one may replace a blob only with all copies in place.
func (o *oracle) pinned(w *pinWrite, result error) error {
	holders, before := o.holders(w.blob), o.allowed[w.name]
	replacesNothing := slices.ContainsFunc(before, func(old *pinWrite) bool { return old.blob == nil || old.blob == w.blob })
	switch {
	case result == nil && len(holders) < w.copies:
		return fmt.Errorf("false confirmation: %v is only on %v", w, holders)
	case result == nil:
		o.allowed[w.name], w.blob.destroyed = []*pinWrite{w}, false
	case before != nil && (len(holders) >= w.copies || replacesNothing && len(holders) > 0):
		o.allowed[w.name] = append(before, w)
	}
	return nil
}

// unpinned records the result of an Unpin, which need not remove a pin that has not reached its node.
func (o *oracle) unpinned(m *machine, w *pinWrite, result error) {
	if result == nil && !slices.ContainsFunc(o.writes, func(old *pinWrite) bool { return old.name == w.name && !old.knownTo[m] }) {
		o.allowed[w.name] = []*pinWrite{w}
	} else if before := o.allowed[w.name]; before != nil {
		o.allowed[w.name] = append(before, w)
	}
}

// gossiped records that connected nodes have had the time to exchange their writes.
func (o *oracle) gossiped() {
	for _, w := range o.writes {
		for _, from := range o.machines {
			for _, to := range o.machines {
				if w.knownTo[from] && from.reaches(to) {
					w.knownTo[to] = true
					w.heardBy[to] = true
				}
			}
		}
	}
}

// forget records that a node has lost its state.
func (o *oracle) forget(m *machine) {
	for _, w := range o.writes {
		delete(w.knownTo, m)
		w.lost = len(w.knownTo) == 0
	}
}

// isProtected reports whether w is a pin, and a node that has heard of it has an intact copy.
func (o *oracle) isProtected(w *pinWrite) bool {
	return w.blob != nil && slices.ContainsFunc(o.holders(w.blob), func(m *machine) bool { return w.heardBy[m] })
}

// destroy injects a fault. It records the blobs whose last copy the fault takes, and the pins that
// it leaves unprotected.
func (o *oracle) destroy(fault func()) {
	existing := slices.DeleteFunc(slices.Clone(o.samples), func(s *sample) bool { return len(o.holders(s)) == 0 })
	protected := slices.DeleteFunc(slices.Clone(o.writes), func(w *pinWrite) bool { return !o.isProtected(w) })

	fault()

	for _, s := range existing {
		s.destroyed = s.destroyed || len(o.holders(s)) == 0
	}
	for _, w := range protected {
		if len(o.holders(w.blob)) > 0 && !o.isProtected(w) {
			w.unprotected = true
		}
	}
}

// checkNames returns an error unless each name has an allowed write that satisfies ok.
func (o *oracle) checkNames(problem string, ok func(*pinWrite) bool) error {
	for _, name := range slices.Sorted(maps.Keys(o.allowed)) {
		if !slices.ContainsFunc(o.allowed[name], ok) {
			return fmt.Errorf("%s: want one of %v", problem, o.allowed[name])
		}
	}
	return nil
}

// checkKept checks that no confirmed blob has been deleted. It applies at all times.
func (o *oracle) checkKept() error {
	return o.checkNames("deleted blob", func(w *pinWrite) bool {
		return w.blob == nil || w.mayBeGone() || len(o.holders(w.blob)) > 0
	})
}

// checkSettled checks a store's pins, and their copies, after all faults have ended and repairs have had time.
func (o *oracle) checkSettled(p *process) error {
	pins, pinned := maps.Collect(p.Pins()), map[blob.Ref]bool{}
	for name, pin := range pins {
		pinned[pin.Ref] = true
		wasLost := func(w *pinWrite) bool { return w.lost && w.blob != nil && w.blob.ref == pin.Ref }
		if strings.HasPrefix(name, "recovered/") && !slices.ContainsFunc(o.writes, wasLost) {
			return fmt.Errorf("revived blob: %s has %.16s, but no pin of that blob was lost", p.name, name)
		}
	}
	isCurrent := func(w *pinWrite) bool {
		if w.blob == nil {
			return w.lost || pins[w.name] == blob.Pin{}
		}
		return pins[w.name] == blob.Pin{Ref: w.blob.ref, Copies: w.copies} || w.lost && (pinned[w.blob.ref] || w.mayBeGone())
	}
	if err := o.checkNames("wrong pin", isCurrent); err != nil {
		return fmt.Errorf("%w, but %s has %v", err, p.name, pins)
	}
	return o.checkNames("missing copies", func(w *pinWrite) bool {
		return isCurrent(w) && (w.blob == nil || w.mayBeGone() || len(o.holders(w.blob)) >= w.copies || w.lost && len(o.holders(w.blob)) > 0)
	})
}

package blob

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/parts"
)

// A recovery tells a pin that was removed from one that was lost, as when a cluster without gossip.Config.Dir
// restarts, or is restored from an older backup.
//
// The journal records the latest write that pinned each copy. If the node has seen that write and the pin is gone,
// it was removed. Otherwise the store pins the blob again with a claim, whose key names the missing write.
// A claim is void on every node that has that write, so a store that finds its cluster late revives nothing.
type recovery struct {
	dir     *directory
	journal *journal
	pins    *pinSet
	log     *slog.Logger
}

// A writeID identifies a write to the pins. It is the writer's epoch, version, and quoted name, or a markerID.
type writeID string

const writeFormat = "%d %d %q"

// markerID stands for the writes that pinned the copies of release 0.4. That release adds a key for each
// directory to the pins, and assumes that no pin is lost while the key exists. The result is that key.
func markerID(dir *directory) writeID { return writeID(hiddenPrefix + dir.id) }

// writeOf returns the write that made a pin, or "" if the pin has changed.
func (r *recovery) writeOf(pin namedPin) writeID {
	d, ok := parts.Of(r.pins.node).LastWrite(PinsSpace, pin.name)
	if !ok || !r.pins.holds(pin.name, pin.Ref) {
		return ""
	}
	return writeID(fmt.Sprintf(writeFormat, d.Replica.Epoch, d.Version, d.Replica.Node))
}

// hasSeen reports whether the pins reflect a write, or a later one that replaced it.
func (p *pinSet) hasSeen(id writeID) bool {
	if strings.HasPrefix(string(id), hiddenPrefix) {
		_, ok := p.m.Get(string(id))
		return ok
	}
	var d clock.Dot
	_, err := fmt.Sscanf(string(id), writeFormat, &d.Replica.Epoch, &d.Version, &d.Replica.Node)
	return err == nil && parts.Of(p.node).HasSeen(d)
}

// recordOf returns the record of a copy that has a pin.
func (r *recovery) recordOf(pin namedPin, old record) record {
	switch id := r.writeOf(pin); {
	case id == "":
		return old
	case pin.isClaim() && old.Pinned != "":
		return record{Ref: pin.Ref, Pinned: old.Pinned, Recovered: id, Time: old.Time}
	default:
		return record{Ref: pin.Ref, Pinned: id, Time: r.pins.timeOf(pin.name)}
	}
}

// replaces reports whether a pin makes up for the loss of a recorded one. An older pin does not, because the program
// may remove it and rely on the newer one.
func (r *recovery) replaces(pin namedPin, lost record) bool {
	return !pin.isClaim() && r.pins.timeOf(pin.name) >= lost.Time
}

// note durably records that a copy is kept for a pin, unless the pin is temporary.
func (r *recovery) note(pin namedPin) error {
	if strings.HasPrefix(pin.name, stagedPrefix) {
		return nil
	}
	return r.journal.update([]record{r.recordOf(pin, r.journal.get(pin.Ref))}, nil)
}

// awaitEvidence lets a dirty node repair its state if the pin of a copy is gone. Such a node cannot tell which
// writes it has seen, so it would mistake a removed pin for a lost one. Attaching the pins often makes a node dirty.
func (r *recovery) awaitEvidence(ctx context.Context) {
	if r.pins.node.Status().Clean {
		return
	}
	pins := r.pins.newestByRef()
	for ref, old := range r.journal.all() {
		if pin, ok := pins[ref]; !ok || !r.replaces(pin, old) {
			_ = parts.Of(r.pins.node).CatchUp(ctx) // continue with the writes that have arrived
			return
		}
	}
}

// review brings the journal up to date, and recovers lost pins. It returns an error if it cannot write one.
func (r *recovery) review(ctx context.Context) (err error) {
	before, missing := r.journal.all(), map[Ref]bool{}
	after := map[Ref]record{}
	for ref, old := range before { // first, because a write may arrive after the pins are read
		missing[ref] = old.inDoubt && !r.pins.hasSeen(old.Pinned) && !r.pins.hasSeen(old.Recovered)
		after[ref] = record{Ref: ref}
	}
	pins := r.pins.newestByRef()
	if !r.pins.isAttached() {
		return nil
	}
	recovered := 0
	for _, l := range r.dir.list() {
		old := before[l.ref]
		pin, ok := pins[l.ref]
		if missing[l.ref] && (!ok || !r.replaces(pin, old)) {
			if err == nil {
				pin, err = r.repin(ctx, old)
			}
			ok = err == nil
			if ok {
				recovered++
			} else {
				after[l.ref] = old
			}
		}
		if ok && (l.complete || old.Pinned != "") {
			after[l.ref] = r.recordOf(pin, old)
		}
	}
	if recovered > 0 {
		r.log.Warn(`blob: the cluster has lost its pins, so this node's copies are now pinned under "recovered/"`, "blobs", recovered)
	}
	if failure := r.journal.update(slices.Collect(maps.Values(after)), before); failure != nil {
		r.log.Warn("blob: cannot record which copies are pinned", "error", failure)
	} else if marker := markerID(r.dir); r.pins.hasSeen(marker) && r.withdraw(ctx) {
		_ = r.pins.m.Delete(ctx, string(marker)) // the journal has replaced it; the next review tries again
	}
	return err
}

// repin pins a blob whose pin is missing.
func (r *recovery) repin(ctx context.Context, lost record) (namedPin, error) {
	pin := namedPin{Pin{Ref: lost.Ref, Copies: 1}, recoveredPrefix + lost.Ref.String() + claimSeparator + string(lost.Pinned)}
	return pin, r.pins.m.Set(ctx, pin.name, pin.Pin)
}

// withdraw deletes the void claims, and reports whether it has deleted all of them.
func (r *recovery) withdraw(ctx context.Context) bool {
	for key := range r.pins.m.Prefix(recoveredPrefix) {
		if !r.pins.isVoid(key) {
			continue
		}
		if err := r.pins.m.Delete(ctx, key); err != nil {
			return false
		}
	}
	return true
}

package group

import (
	"context"
	"errors"
	"slices"
	"sync"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// A holder leaves only after its successor has listed itself as a holder. But the two entries have different
// writers, so another node, including the one that left, can apply the departure first. That node's directory then
// lists no holder, although the group has one.
// A new copy therefore trusts the absence of holders only once the parent has caught up after the last departure.

// vacancies records the entries that were deleted or no longer list a holder. A record lasts until
// its node is a holder again, or the entry is discarded. By the time a tombstone is collected, this node has every
// earlier update.
type vacancies struct {
	mu      sync.Mutex
	last    uint64                       // the sequence number of the newest record
	byGroup map[string]map[string]uint64 // sequence numbers, by group and node
}

// latest returns the sequence number of a group's newest record, or 0 if it has none. If except is not empty,
// latest ignores the record of the node with that name.
func (v *vacancies) latest(group, except string) (seq uint64) {
	v.mu.Lock()
	defer v.mu.Unlock()
	for node, s := range v.byGroup[group] {
		if node != except {
			seq = max(seq, s)
		}
	}
	return seq
}

// add records the entry with the given key. v.mu must be held.
func (v *vacancies) add(key []byte) {
	group, node := splitKey(string(key))
	if v.byGroup == nil {
		v.byGroup = map[string]map[string]uint64{}
	}
	if v.byGroup[group] == nil {
		v.byGroup[group] = map[string]uint64{}
	}
	v.last++
	v.byGroup[group][node] = v.last
}

// remove undoes add. v.mu must be held.
func (v *vacancies) remove(key []byte) {
	group, node := splitKey(string(key))
	delete(v.byGroup[group], node)
	if len(v.byGroup[group]) == 0 {
		delete(v.byGroup, group)
	}
}

// Apply implements model.Model. It keeps the vacancies locked while it changes the map, so a reader that misses a
// holder's entry finds the record afterward. A watch would report the change too late.
func (d *directory) Apply(u *model.Update) model.Effect {
	d.vacancies.mu.Lock()
	defer d.vacancies.mu.Unlock()
	effect := d.Map.Apply(u)
	if effect.Redundant {
		return effect
	}

	d.host.noteErasure(u)
	switch {
	case d.listsHolder(u):
		d.vacancies.remove(u.Key)
	case u.IsTombstone(), slices.ContainsFunc(effect.Superseded, d.listsHolder):
		d.vacancies.add(u.Key)
	}
	return effect
}

// Discard implements model.Model.
func (d *directory) Discard(u *model.Update) {
	d.vacancies.mu.Lock()
	defer d.vacancies.mu.Unlock()
	d.Map.Discard(u)
	d.vacancies.remove(u.Key)
}

// listsHolder reports whether u sets the entry of a holder.
func (d *directory) listsHolder(u *model.Update) bool {
	if u.IsTombstone() {
		return false
	}
	e, err := d.Codec.Decode(u.Value)
	return err == nil && e.Holder
}

// checkVacancy makes the parent catch up if the directory may lack the group's only holder. After an error,
// g.mayMissHolder stays set.
func (g *Group) checkVacancy(ctx context.Context) {
	for g.mayMissHolder.Load() {
		// Read the number first, because the catch-up does not cover a departure that arrives after it begins.
		seq := g.host.directory.vacancies.latest(g.name, "")
		err := g.host.parent.CatchUp(ctx)
		if errors.Is(err, gossip.ErrStalled) {
			g.stallWarning.Do(func() {
				g.host.cfg.Logger.Warn("group: cannot tell whether a holder remains until the parent has caught up", "group", g.name, "error", err)
			})
		}
		if err != nil {
			return
		}
		g.checkedVacancy.Store(seq)
		g.refresh()
	}
}

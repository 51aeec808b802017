package model

import (
	"cmp"
	"encoding/binary"
	"slices"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
)

// truncation describes the events of one node that a tombstone deletes. The tombstone's key is the
// node's name, and its value is the cutoff followed by the prefixes.
//
// A name and a time do not say which events the writer had seen. Older events under that name can
// still arrive from an earlier incarnation, or from another cluster. So a truncation deletes only
// events that are in one of its prefixes and no later than its cutoff.
//
// The truncations that releases up to 0.3 stored have no prefixes. Such a truncation deletes all of
// the node's events up to the cutoff.
type truncation struct {
	cutoff   cutoff
	prefixes []logPrefix // sorted by epoch, one per epoch
	update   *Update     // nil until the truncation is written
}

// logPrefix identifies the events that an incarnation appended, up to a sequence number.
type logPrefix struct{ epoch, seq uint64 }

func parseTruncation(u *Update) truncation {
	r := reader{u.Value}
	t := truncation{cutoff: cutoff{clock.Timestamp(r.readUvarint()), r.readUvarint(), clock.Version(r.readUvarint())}, update: u}
	for len(r.buf) > 0 {
		if p := (logPrefix{r.readUvarint(), r.readUvarint()}); r.buf != nil {
			t.prefixes = append(t.prefixes, p)
		}
	}
	t.prefixes = mergePrefixes(t.prefixes)
	return t
}

// mergePrefixes sorts prefixes in place, and keeps the longest of each epoch.
func mergePrefixes(prefixes []logPrefix) []logPrefix {
	slices.SortFunc(prefixes, func(a, b logPrefix) int { return cmp.Or(cmp.Compare(a.epoch, b.epoch), cmp.Compare(b.seq, a.seq)) })
	return slices.CompactFunc(prefixes, func(a, b logPrefix) bool { return a.epoch == b.epoch })
}

func (t truncation) append(b []byte) []byte {
	b = t.cutoff.append(b)
	for _, p := range t.prefixes {
		b = binary.AppendUvarint(binary.AppendUvarint(b, p.epoch), p.seq)
	}
	return b
}

func (t truncation) search(epoch uint64) (int, bool) {
	return slices.BinarySearchFunc(t.prefixes, epoch, func(p logPrefix, epoch uint64) int { return cmp.Compare(p.epoch, epoch) })
}

// hasPrefix reports whether p is within one of t's prefixes.
func (t truncation) hasPrefix(p logPrefix) bool {
	i, ok := t.search(p.epoch)
	return ok && t.prefixes[i].seq >= p.seq
}

// covers reports whether t deletes u, an event of its node. With prefixes, only the time of the
// cutoff counts, so that a copy of the last event is deleted under any dot.
func (t truncation) covers(u *Update) bool {
	if len(t.prefixes) == 0 {
		return t.cutoff.covers(u)
	}
	epoch, seq := eventID(u)
	return u.Time <= t.cutoff.time && t.hasPrefix(logPrefix{epoch, seq})
}

// includes reports whether t deletes every event that o can delete.
func (t truncation) includes(o truncation) bool {
	switch {
	case len(o.prefixes) == 0:
		return len(t.prefixes) == 0 && t.cutoff.compare(o.cutoff) >= 0
	case len(t.prefixes) == 0:
		return t.cutoff.time > o.cutoff.time
	}
	return t.cutoff.time >= o.cutoff.time && !slices.ContainsFunc(o.prefixes, func(p logPrefix) bool { return !t.hasPrefix(p) })
}

// supersedes reports whether t includes o. If they delete the same events, the later one wins.
func (t truncation) supersedes(o truncation) bool {
	return t.includes(o) && (!o.includes(t) || compareUpdates(t.update, o.update) > 0)
}

// add extends t to the event u, which is the next in log order.
func (t *truncation) add(u *Update) {
	t.cutoff = cutoffAt(u)
	epoch, seq := eventID(u)
	if i, ok := t.search(epoch); ok {
		t.prefixes[i].seq = max(t.prefixes[i].seq, seq)
	} else {
		t.prefixes = slices.Insert(t.prefixes, i, logPrefix{epoch, seq})
	}
}

// maxInherited is the number of prefixes that a truncation repeats from earlier ones.
const maxInherited = 4

// inherit returns t with the newest prefixes of earlier truncations, so that it normally supersedes
// them. Repeating all prefixes would make truncations grow with every restart. One that is not
// superseded stays until it is collected.
func (t truncation) inherit(earlier []truncation) truncation {
	var old []logPrefix
	for _, o := range earlier {
		old = append(old, o.prefixes...)
	}
	old = mergePrefixes(old)
	t.prefixes = mergePrefixes(slices.Concat(t.prefixes, old[max(len(old)-maxInherited, 0):]))
	return t
}

// cutoff is the position, among one node's events, of the last event that a truncation deletes. The
// zero value precedes all events.
type cutoff struct {
	time    clock.Timestamp
	epoch   uint64
	version clock.Version
}

func cutoffAt(u *Update) cutoff { return cutoff{u.Time, u.Replica.Epoch, u.Version} }

func (c cutoff) append(b []byte) []byte {
	b = binary.AppendUvarint(b, uint64(c.time))
	b = binary.AppendUvarint(b, c.epoch)
	return binary.AppendUvarint(b, uint64(c.version))
}

func (c cutoff) compare(o cutoff) int {
	return cmp.Or(cmp.Compare(c.time, o.time), cmp.Compare(c.epoch, o.epoch), cmp.Compare(c.version, o.version))
}

// covers reports whether the event u is at or before c.
func (c cutoff) covers(u *Update) bool { return cutoffAt(u).compare(c) <= 0 }

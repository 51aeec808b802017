package model

import (
	"cmp"
	"encoding/binary"
	"math"
	"math/bits"
	"slices"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
)

// tally holds one replica's running totals of increments and decrements. Both only grow, so the
// larger of two tallies from one replica includes the smaller.
type tally struct {
	replica     clock.Replica
	plus, minus uint64
	update      *Update // the update that carries the tally; nil within a reset
}

// compare orders two tallies of the same replica by age.
func (t tally) compare(o tally) int {
	if t.plus != o.plus {
		return cmp.Compare(t.plus, o.plus)
	}
	return cmp.Compare(t.minus, o.minus)
}

// add adds n to t. It returns false, and leaves t unchanged, if a total would overflow.
func (t *tally) add(n int64) bool {
	side, by := &t.plus, uint64(n)
	if n < 0 {
		side, by = &t.minus, -uint64(n)
	}
	sum, carry := bits.Add64(*side, by, 0)
	if carry == 0 {
		*side = sum
	}
	return carry == 0
}

// findTally searches for a replica in tallies, which are sorted by replica.
func findTally(tallies []tally, by clock.Replica) (int, bool) {
	n := len(tallies)
	if n > 0 && tallies[n-1].replica.Compare(by) < 0 {
		return n, false
	}
	return slices.BinarySearchFunc(tallies, by, func(t tally, by clock.Replica) int { return t.replica.Compare(by) })
}

// coversTally reports whether tallies includes t or a later tally of its replica.
func coversTally(tallies []tally, t tally) bool {
	i, ok := findTally(tallies, t.replica)
	return ok && tallies[i].compare(t) >= 0
}

// coversAll reports whether a covers every tally in b.
func coversAll(a, b []tally) bool {
	return !slices.ContainsFunc(b, func(t tally) bool { return !coversTally(a, t) })
}

// mergeTally adds t to tallies, unless they already cover it.
func mergeTally(tallies []tally, t tally) []tally {
	t.update = nil
	i, ok := findTally(tallies, t.replica)
	switch {
	case !ok:
		return slices.Insert(tallies, i, t)
	case tallies[i].compare(t) < 0:
		tallies[i] = t
	}
	return tallies
}

// A tally is encoded without its node name, which comes from the update. The epoch is explicit,
// because a later incarnation of the node may reissue the update.

func (t tally) append(b []byte) []byte {
	b = binary.AppendUvarint(b, t.replica.Epoch)
	b = binary.AppendUvarint(b, t.plus)
	return binary.AppendUvarint(b, t.minus)
}

// parseTally returns the tally in the add u. A malformed value counts as 0.
func parseTally(u *Update) tally {
	r := reader{u.Value}
	t := tally{replica: clock.Replica{Node: u.Replica.Node, Epoch: r.readUvarint()}, plus: r.readUvarint(), minus: r.readUvarint(), update: u}
	if r.buf == nil {
		t.plus, t.minus = 0, 0
	}
	return t
}

// appendTallies encodes the value of a reset: each tally, preceded by its node name.
func appendTallies(b []byte, tallies []tally) []byte {
	for _, t := range tallies {
		b = appendString(b, t.replica.Node)
		b = t.append(b)
	}
	return b
}

// parseTallies returns the tallies in the reset u, up to the first malformed one.
func parseTallies(u *Update) []tally {
	var all []tally
	if u.Expires != 0 {
		return nil // a reset must not expire, or the canceled adds would count again
	}
	for r := (reader{u.Value}); len(r.buf) > 0; {
		t := tally{replica: clock.Replica{Node: r.readString(), Epoch: r.readUvarint()}, plus: r.readUvarint(), minus: r.readUvarint()}
		if r.buf == nil {
			break
		}
		all = mergeTally(all, t)
	}
	return all
}

// int128 is a two's complement integer that is large enough for any sum of tallies.
type int128 struct {
	high int64
	low  uint64
}

func (w *int128) add(t tally) { w.addSub(t.plus, t.minus) }

func (w *int128) sub(t tally) { w.addSub(t.minus, t.plus) }

func (w *int128) addSub(plus, minus uint64) {
	var carry, borrow uint64
	w.low, carry = bits.Add64(w.low, plus, 0)
	w.low, borrow = bits.Sub64(w.low, minus, 0)
	w.high += int64(carry) - int64(borrow)
}

// clamp returns the int64 that is closest to w.
func (w int128) clamp() int64 {
	switch {
	case w.high == int64(w.low)>>63:
		return int64(w.low)
	case w.high < 0:
		return math.MinInt64
	default:
		return math.MaxInt64
	}
}

// fitsInt64 reports whether the upper bits of w only repeat the sign.
func (w int128) fitsInt64() bool { return w.high == int64(w.low)>>63 }

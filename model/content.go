package model

import (
	"iter"
	"sync/atomic"
	"unicode/utf8"

	"github.com/insecure-scuttlebutt/scuttlebutt/model/internal/sequence"
)

// runData holds the elements of a run. The value of a text insert is the text itself. In a list
// insert, each element has a length prefix, and a moved element is preceded by its origin.
type content struct {
	// insert is only ever replaced by an update that extends it, so readers of a snapshot are
	// unaffected by the change.
	insert atomic.Pointer[Update]
}

// newSequenceRun returns the sequence.Run for the insert u. It copies the path, so that the run
// does not keep u alive after u is replaced.
func newContent(u *Update) *sequence.Run[content] {
	_, place, _ := splitKey(u.Key)
	r := &sequence.Run[content]{Place: string(place)}
	r.Data.insert.Store(u)
	return r
}

// elementCount returns the number of well-formed elements in the insert u, which may be nil.
func countOf(u *Update) int {
	if u == nil {
		return 0
	}
	if u.Kind&kindText != 0 {
		return min(utf8.RuneCount(u.Value), sequence.MaxCount)
	}
	n := 0
	for range elementsOf(u, 0, sequence.MaxCount) {
		n++
	}
	return n
}

// moveOrigin returns where the element that u moves was first inserted: the path of that run,
// followed by the element's offset encoded as a rune.
func originOf(u *Update) string {
	r := reader{u.Value}
	return aliasOf(r.take())
}

// encodedElements iterates over the encodings of the elements [from, to) of the list insert u. It
// stops at the first malformed element.
func elementsOf(u *Update, from, to int) iter.Seq[[]byte] {
	return func(yield func([]byte) bool) {
		r := reader{u.Value}
		if u.Kind&kindMoved != 0 {
			r.take()
			to = min(to, 1)
		}
		for i := 0; i < to && len(r.bytes) > 0; i++ {
			b := r.take()
			if r.bytes == nil || i >= from && !yield(b) {
				return
			}
		}
	}
}

// text returns the runes [from, to) of a text run.
func (c *content) text(from, to int) string {
	all := aliasOf(c.insert.Load().Value)
	begin, i := len(all), 0
	for at := range all {
		if i == from {
			begin = at
		}
		if i == to {
			return all[begin:at]
		}
		i++
	}
	return all[begin:]
}

package model

import (
	"iter"
	"sync/atomic"
	"unicode/utf8"

	"github.com/insecure-scuttlebutt/scuttlebutt/model/internal/sequence"
)

// runData holds the elements of a run. The value of a text insert is the text itself. In a list
// insert, each element has a length prefix, and a moved element is preceded by its origin.
type runData struct {
	// insert is only ever replaced by an update that extends it, so readers of a snapshot are
	// unaffected by the change.
	insert atomic.Pointer[Update]
}

// newSequenceRun returns the sequence.Run for the insert u. It copies the path, so that the run
// does not keep u alive after u is replaced.
func newSequenceRun(u *Update) *sequence.Run[runData] {
	_, path, _ := splitKey(u.Key)
	r := &sequence.Run[runData]{Path: string(path)}
	r.Data.insert.Store(u)
	return r
}

// elementCount returns the number of well-formed elements in the insert u, which may be nil.
func elementCount(u *Update) int {
	if u == nil {
		return 0
	}
	if u.Kind&kindText != 0 {
		return min(utf8.RuneCount(u.Value), sequence.MaxRunLen)
	}
	n := 0
	for range encodedElements(u, 0, sequence.MaxRunLen) {
		n++
	}
	return n
}

// moveOrigin returns where the element that u moves was first inserted: the path of that run,
// followed by the element's offset encoded as a rune.
func moveOrigin(u *Update) string {
	r := reader{u.Value}
	return unsafeString(r.readBytes())
}

// encodedElements iterates over the encodings of the elements [from, to) of the list insert u. It
// stops at the first malformed element.
func encodedElements(u *Update, from, to int) iter.Seq[[]byte] {
	return func(yield func([]byte) bool) {
		r := reader{u.Value}
		if u.Kind&kindMoved != 0 {
			r.readBytes()
			to = min(to, 1)
		}
		for i := 0; i < to && len(r.buf) > 0; i++ {
			b := r.readBytes()
			if r.buf == nil || i >= from && !yield(b) {
				return
			}
		}
	}
}

// text returns the runes [from, to) of a text run.
func (c *runData) text(from, to int) string {
	all := unsafeString(c.insert.Load().Value)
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

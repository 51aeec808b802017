package model

import (
	"iter"
	"sync/atomic"
	"unicode/utf8"

	"github.com/insecure-scuttlebutt/scuttlebutt/model/internal/sequence"
)

// content is the elements of a run. The value of an insert of text is that text; each other element has
// its length before it. What was moved has its origin in front of all.
type content struct {
	// insert is replaced only by one that has all of its elements, and more: who reads a copy of a
	// list need not notice.
	insert atomic.Pointer[Update]
}

// newContent returns the run that shows an insert. It has a place of its own: the key is that of an
// update that may be replaced.
func newContent(u *Update) *sequence.Run[content] {
	_, place, _ := splitKey(u.Key)
	r := &sequence.Run[content]{Place: string(place)}
	r.Data.insert.Store(u)
	return r
}

// countOf returns how many elements an insert has, as far as its value makes sense.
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

// originOf returns where a moved element was first inserted: the place of that run, followed by the
// element's number encoded as a rune.
func originOf(u *Update) string {
	r := reader{u.Value}
	return aliasOf(r.take())
}

// elementsOf iterates over the encodings of some elements of an insert, as far as its value makes sense.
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

// text returns some characters of text.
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

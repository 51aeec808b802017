package server

import (
	"bytes"
	"iter"
	"strings"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
)

// The functions in this file read the entries of a listing. Without withValues, the values are nil.
// A loop over the map copies no values if the compiler sees that it keeps none. The compiler misses
// that in a function that was itself inlined, hence the noinline directives.

// maxTailBytes limits the entries that readTail holds in memory. Each also counts entryOverhead.
const (
	maxTailBytes  = 256 << 10
	entryOverhead = 64
)

type listedEntry struct {
	key   string
	value []byte
}

// snapshot iterates over the keys with a prefix that sort after the given key, as they were at one
// moment.
//
//go:noinline
func (h *handler) snapshot(prefix, after string, withValues bool) iter.Seq2[string, []byte] {
	return func(yield func(string, []byte) bool) {
		if tail, ok := h.readTail(prefix, after, withValues); ok {
			for _, e := range tail {
				if !yield(e.key, e.value) {
					return
				}
			}
			return
		}

		for key, value := range h.keys.Prefix(prefix) {
			if key <= after {
				continue
			}
			var kept []byte
			if withValues {
				kept = bytes.Clone(value)
			}
			if !yield(strings.Clone(key), kept) {
				return
			}
		}
	}
}

// readTail is a shortcut for snapshot that seeks past the skipped keys. It fails if no keys are
// skipped, if too many remain, or if the data changes while it reads.
func (h *handler) readTail(prefix, after string, withValues bool) (tail []listedEntry, ok bool) {
	if after <= prefix {
		return nil, false
	}

	// A write changes the vector, and an expiry changes the count.
	vector := h.node.Status().Vector
	count := h.keys.Len()

	size := 0
	for key, value := range h.entriesAfter(prefix, after, withValues) {
		size += entryOverhead + len(key) + len(value)
		if size > maxTailBytes {
			return nil, false
		}
		tail = append(tail, listedEntry{key, value})
	}

	isUnchanged := h.keys.Len() == count && h.node.Status().Vector.Compare(vector) == clock.Equal
	return tail, isUnchanged
}

// entriesAfter is like snapshot, but always seeks to its first key, and reads current values.
//
//go:noinline
func (h *handler) entriesAfter(prefix, after string, withValues bool) iter.Seq2[string, []byte] {
	first := after + "\x00"
	if withValues {
		return h.keys.From(prefix, first)
	}
	return func(yield func(string, []byte) bool) {
		for key := range h.keys.From(prefix, first) {
			if !yield(key, nil) {
				return
			}
		}
	}
}

package record

import (
	"iter"
	"slices"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// A Buffer holds decoded [Changes] values compactly, in memory that it reuses. This speeds up loading
// a log, because a log has one value for each write, and a Changes struct is larger than most updates.
//
// The zero value is ready to use. A Buffer keeps the memory that its largest input needed, and is not
// safe for concurrent use.
type Buffer struct {
	// Lend makes the buffer reuse the updates too; see [model.Update.Lend]. They then refer to the input of Decode.
	Lend bool

	lent    []model.Update
	entries []entry
	// These hold the fields that ordinary writes have, for all entries in order.
	went  []clock.Dot
	came  []*model.Update
	marks []Mark
}

// An entry is one Changes value in a Buffer.
type entry struct {
	went, came, marks int      // lengths of those fields
	rest              *Changes // the other fields; nil if they are empty
}

// Decode replaces the contents of buf with the values encoded in b. It returns the same errors as the
// function [Decode].
func (buf *Buffer) Decode(b []byte) error {
	buf.entries = buf.entries[:0]
	buf.went = buf.went[:0]
	buf.came = buf.came[:0]
	buf.marks = buf.marks[:0]
	var c Changes
	next := func() *Changes {
		c = Changes{Went: c.Went[:0], Came: c.Came[:0], Marks: c.Marks[:0]}
		return &c
	}
	var d decoder
	if buf.Lend {
		clear(buf.lent)
		buf.lent = buf.lent[:0]
		d.lent = &buf.lent
	}
	return d.all(b, next, buf.add)
}

func (buf *Buffer) add(c *Changes) error {
	e := entry{went: len(c.Went), came: len(c.Came), marks: len(c.Marks)}
	rest := *c
	rest.Went, rest.Came, rest.Marks = nil, nil, nil
	if !rest.IsEmpty() {
		e.rest = new(rest)
	}
	buf.entries = push(buf.entries, e)
	buf.went = push(buf.went, c.Went...)
	buf.came = push(buf.came, c.Came...)
	buf.marks = push(buf.marks, c.Marks...)
	return nil
}

// All returns an iterator over the values in buf, in order. A value, and its slices Went, Came, and
// Marks, are valid only until the loop body returns. The caller may retain everything else that the
// value refers to, including the updates unless they are lent.
func (buf *Buffer) All() iter.Seq[*Changes] {
	return func(yield func(*Changes) bool) {
		var c Changes
		went := buf.went
		came := buf.came
		marks := buf.marks
		for _, e := range buf.entries {
			c = Changes{}
			if e.rest != nil {
				c = *e.rest
			}
			c.Went = cut(&went, e.went)
			c.Came = cut(&came, e.came)
			c.Marks = cut(&marks, e.marks)
			if !yield(&c) {
				return
			}
		}
	}
}

// push is like append, but at least doubles a slice that is too small. With append alone, growing a
// large slice would allocate about five times its final size.
func push[T any](s []T, more ...T) []T {
	if len(more) > cap(s)-len(s) {
		s = slices.Grow(s, max(len(more), len(s)))
	}
	return append(s, more...)
}

// cut removes the first n elements from *s and returns them, or nil if n is 0.
func cut[T any](s *[]T, n int) (head []T) {
	if n > 0 {
		head, *s = (*s)[:n:n], (*s)[n:]
	}
	return head
}

package model

// A linkedList is a doubly linked list, whose zero value is empty. Watches queue their changes in
// one, because a slice would have to be copied or compacted all at once, which would delay writes.
// Unlike container/list, it stores values without a second allocation.
type linkedList[T any] struct{ first, last *linked[T] }

// linked is an element of a [linkedList].
type linked[T any] struct {
	value      T
	prev, next *linked[T]
}

// push appends e, which must not be in a list.
func (l *linkedList[T]) push(e *linked[T]) {
	e.prev, e.next = l.last, nil
	if l.last == nil {
		l.first = e
	} else {
		l.last.next = e
	}
	l.last = e
}

// remove removes e, which must be in the list.
func (l *linkedList[T]) remove(e *linked[T]) {
	if e.prev == nil {
		l.first = e.next
	} else {
		e.prev.next = e.next
	}
	if e.next == nil {
		l.last = e.prev
	} else {
		e.next.prev = e.prev
	}
}

// take empties the list in constant time and returns its former first element, which is still linked
// to the rest.
func (l *linkedList[T]) take() *linked[T] {
	first := l.first
	*l = linkedList[T]{}
	return first
}

package members

import "container/list"

// recencyList orders slots by the time of their last change. The zero value is empty.
type recencyList[T any] struct{ order *list.List }

// touch moves a slot to the front, and returns its element. For a new slot, element is nil.
func (r *recencyList[T]) touch(slot *T, element *list.Element) *list.Element {
	if r.order == nil {
		r.order = list.New()
	}
	if element == nil {
		return r.order.PushFront(slot)
	}
	r.order.MoveToFront(element)
	return element
}

// latest returns up to n slots, starting with the most recently changed.
func (r *recencyList[T]) latest(n int) []*T {
	if r.order == nil {
		return nil
	}
	all := make([]*T, 0, min(n, r.order.Len()))
	for e := r.order.Front(); e != nil && len(all) < n; e = e.Next() {
		all = append(all, e.Value.(*T))
	}
	return all
}

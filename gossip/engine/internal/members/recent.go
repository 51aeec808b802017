package members

import "container/list"

// recencyList orders slots by the time of their last change. The zero value is empty.
type recent[T any] struct{ order *list.List }

// touch moves a slot to the front, and returns its element. For a new slot, element is nil.
func (r *recent[T]) note(slot *T, place *list.Element) *list.Element {
	if r.order == nil {
		r.order = list.New()
	}
	if place == nil {
		return r.order.PushFront(slot)
	}
	r.order.MoveToFront(place)
	return place
}

// latest returns up to n slots, starting with the most recently changed.
func (r *recent[T]) latest(n int) []*T {
	if r.order == nil {
		return nil
	}
	all := make([]*T, 0, min(n, r.order.Len()))
	for e := r.order.Front(); e != nil && len(all) < n; e = e.Next() {
		all = append(all, e.Value.(*T))
	}
	return all
}

package members

import "container/list"

// recent has slots in the order in which they have changed. The zero value is empty.
type recent[T any] struct{ order *list.List }

// note notes that a slot has changed, and returns its place. A new one has none yet.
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

// latest returns at most n slots, first the one that changed last.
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

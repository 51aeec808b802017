package engine

// lazy is what there is about few peers or replicas only. About all others it is zero, and takes no memory.
type lazy[T any] struct{ ptr *T }

// get returns a copy.
func (r lazy[T]) get() (v T) {
	if r.ptr != nil {
		v = *r.ptr
	}
	return v
}

// edit returns what is kept, to be changed.
func (r *lazy[T]) edit() *T {
	if r.ptr == nil {
		r.ptr = new(T)
	}
	return r.ptr
}

// reset makes it zero.
func (r *lazy[T]) reset() { r.ptr = nil }

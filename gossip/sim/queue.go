package sim

import "time"

// event is a scheduled packet delivery or function call.
type event struct {
	at     time.Duration // virtual time
	seq    uint64        // orders events with the same time
	packet *packet
	do     func()
}

func (e *event) before(o *event) bool { return e.at < o.at || (e.at == o.at && e.seq < o.seq) }

// eventQueue is a min-heap of events. It does not use container/heap, which would allocate for each
// event.
type eventQueue []event

func (q *eventQueue) push(e event) {
	h := append(*q, e)
	i := len(h) - 1
	for i > 0 {
		up := (i - 1) / 2
		if !h[i].before(&h[up]) {
			break
		}
		h[i], h[up] = h[up], h[i]
		i = up
	}
	*q = h
}

func (q *eventQueue) pop() event {
	h := *q
	first, last := h[0], len(h)-1
	h[0], h[last] = h[last], event{}
	h = h[:last]
	*q = h
	for i := 0; ; {
		down := 2*i + 1
		if down >= last {
			return first
		}
		if down+1 < last && h[down+1].before(&h[down]) {
			down++
		}
		if !h[down].before(&h[i]) {
			return first
		}
		h[i], h[down] = h[down], h[i]
		i = down
	}
}

// tickQueue is a min-heap of the running nodes, ordered by the time of their next round.
// Node.tickIndex tracks each node's position.
type tickQueue []*Node

func (r tickQueue) before(i, j int) bool {
	a, b := r[i], r[j]
	return a.nextTick < b.nextTick || (a.nextTick == b.nextTick && a.index < b.index)
}

func (r tickQueue) swap(i, j int) {
	r[i], r[j] = r[j], r[i]
	r[i].tickIndex, r[j].tickIndex = i, j
}

// put adds n, or moves it after its nextTick has changed.
func (r *tickQueue) put(n *Node) {
	if n.tickIndex < 0 {
		n.tickIndex = len(*r)
		*r = append(*r, n)
	}
	r.fix(n.tickIndex)
}

// drop removes n if it is in the queue.
func (r *tickQueue) drop(n *Node) {
	i := n.tickIndex
	if i < 0 {
		return
	}
	last := len(*r) - 1
	r.swap(i, last)
	(*r)[last] = nil
	*r = (*r)[:last]
	n.tickIndex = -1
	if i < last {
		r.fix(i)
	}
}

func (r tickQueue) fix(i int) {
	for i > 0 && r.before(i, (i-1)/2) {
		r.swap(i, (i-1)/2)
		i = (i - 1) / 2
	}
	for {
		down := 2*i + 1
		if down >= len(r) {
			return
		}
		if down+1 < len(r) && r.before(down+1, down) {
			down++
		}
		if !r.before(down, i) {
			return
		}
		r.swap(i, down)
		i = down
	}
}

package model

// A stateTable holds the state that a watch last reported for each key. The zero value is empty.
//
// It is several times as fast to fill as a map, because it takes the hashes that the queue has computed,
// and resizes without reading a key. Resizing takes linear time, so only the watch's loop may modify it.
type stateTable[S any] struct {
	slots  []stateSlot     // probed linearly; the length is 0 or a power of two
	chunks [][]keyState[S] // the states, without gaps; in insertion order until one is removed
	len    uint32
}

// A stateSlot refers to a state by its position. It is free if hash is 0, which no key's hash is.
type stateSlot struct{ hash, pos uint32 }

// keyState is a key and its state.
type keyState[S any] struct {
	state S
	key   string
}

const minStateSlots = 8

func (t *stateTable[S]) at(pos uint32) *keyState[S] { return &t.chunks[pos/chunkLen][pos%chunkLen] }

// find returns the slot and the entry of key, or a free slot for it and nil. The table must have slots.
func (t *stateTable[S]) find(hash uint32, key string) (slot uint32, _ *keyState[S]) {
	mask := uint32(len(t.slots) - 1)
	for slot = hash & mask; t.slots[slot].hash != 0; slot = (slot + 1) & mask {
		if s := t.slots[slot]; s.hash == hash && t.at(s.pos).key == key {
			return slot, t.at(s.pos)
		}
	}
	return slot, nil
}

// lookup returns the state of key, if it has one.
func (t *stateTable[S]) lookup(hash uint32, key string) (state S, ok bool) {
	if t.len > 0 {
		if _, e := t.find(hash, key); e != nil {
			return e.state, true
		}
	}
	return state, false
}

// swap sets the state of key, and returns the previous one, if any.
func (t *stateTable[S]) swap(hash uint32, key string, state S) (old S, existed bool) {
	if int(t.len) >= len(t.slots)/4*3 {
		t.slots = resizeSlots(t.slots, max(2*len(t.slots), minStateSlots))
	}
	slot, e := t.find(hash, key)
	if e != nil {
		old, e.state = e.state, state
		return old, true
	}
	t.slots[slot] = stateSlot{hash, t.len}
	t.chunks = extendChunks(t.chunks, t.len)
	*t.at(t.len) = keyState[S]{state, key}
	t.len++
	return old, false
}

// remove removes key, and returns its state, if any.
func (t *stateTable[S]) remove(hashOf func(string) uint32, key string) (old S, existed bool) {
	if t.len == 0 {
		return old, false
	}
	slot, e := t.find(hashOf(key), key)
	if e == nil {
		return old, false
	}
	// Fill the gap with the last entry.
	t.len--
	last := t.at(t.len)
	moved, _ := t.find(hashOf(last.key), last.key)
	t.slots[moved].pos = t.slots[slot].pos
	old, *e = e.state, *last
	*last = keyState[S]{}
	freeSlot(t.slots, slot)

	if n := len(t.chunks) - 1; n > int(t.len/chunkLen)+1 {
		t.chunks[n] = nil
		t.chunks = t.chunks[:n]
	}
	if n := len(t.slots); n > minStateSlots && int(t.len) < n/8 {
		t.slots = resizeSlots(t.slots, n/2)
	}
	return old, true
}

// freeSlot frees the slot at gap, and moves back the slots that were probed past it.
func freeSlot(slots []stateSlot, gap uint32) {
	mask := uint32(len(slots) - 1)
	for i := (gap + 1) & mask; slots[i].hash != 0; i = (i + 1) & mask {
		if (i-slots[i].hash)&mask >= (i-gap)&mask {
			slots[gap], gap = slots[i], i
		}
	}
	slots[gap] = stateSlot{}
}

// resizeSlots returns n slots with the contents of old.
func resizeSlots(old []stateSlot, n int) []stateSlot {
	slots, mask := make([]stateSlot, n), uint32(n-1)
	for _, s := range old {
		if s.hash == 0 {
			continue
		}
		i := s.hash & mask
		for slots[i].hash != 0 {
			i = (i + 1) & mask
		}
		slots[i] = s
	}
	return slots
}

package model

// A sharedTrie is an immutable hash trie of shared values, or one of its branches. Nil is empty.
//
// Readers add values and writers remove them, and neither may wait for the other. So a change copies
// the path to its key, and its caller swaps the root atomically.
type sharedTrie [trieWidth]trieSlot

// A trieSlot holds a branch, a list of values with one hash, or nothing.
type trieSlot struct {
	branch *sharedTrie
	values *sharedValue
}

// Each level of a trie uses trieBits bits of the hash, starting with the lowest.
const (
	trieBits  = 4
	trieWidth = 1 << trieBits
)

// find returns the value of a key, or nil.
func (t *sharedTrie) find(hash uint32, key string) *sharedValue {
	var values *sharedValue
	for ; t != nil; hash >>= trieBits {
		slot := &t[hash%trieWidth]
		values = slot.values
		t = slot.branch
	}

	for values != nil && values.key != key {
		values = values.next
	}
	return values
}

// slot returns the slot for a hash in a branch at the given depth.
func (t *sharedTrie) slot(hash uint32, depth int) *trieSlot {
	return &t[(hash>>(depth*trieBits))%trieWidth]
}

// with returns a copy of t, a branch at the given depth, in which the new value s replaces any
// other value of its key.
func (t *sharedTrie) with(s *sharedValue, depth int) *sharedTrie {
	changed := new(sharedTrie)
	if t != nil {
		*changed = *t
	}
	slot := changed.slot(s.hash, depth)

	// Values with another hash move down a level.
	if others := slot.values; others != nil && others.hash != s.hash {
		*slot = trieSlot{branch: new(sharedTrie)}
		slot.branch.slot(others.hash, depth+1).values = others
	}

	if slot.branch != nil {
		slot.branch = slot.branch.with(s, depth+1)
	} else {
		s.next = withoutKey(slot.values, s.key)
		slot.values = s
	}
	return changed
}

// without returns a copy of t, a branch at the given depth, without s. The branch must contain s.
func (t *sharedTrie) without(s *sharedValue, depth int) *sharedTrie {
	changed := *t
	slot := changed.slot(s.hash, depth)
	if slot.branch != nil {
		slot.branch = slot.branch.without(s, depth+1)
	} else {
		slot.values = withoutKey(slot.values, s.key)
	}

	if changed == (sharedTrie{}) {
		return nil
	}
	return new(changed)
}

// withoutKey returns a list without the value of key. It does not modify its argument.
func withoutKey(list *sharedValue, key string) *sharedValue {
	if list == nil {
		return nil
	}
	if list.key == key {
		return list.next
	}

	first := *list
	first.next = withoutKey(list.next, key)
	return &first
}

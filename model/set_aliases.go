package model

import (
	"slices"
	"strings"

	"github.com/insecure-scuttlebutt/scuttlebutt/model/internal/index"
)

// noIdentity is the identity of an element that can be decoded, but not encoded again. No key is
// empty.
const noIdentity = ""

// aliases records which keys of a Set hold the same element.
//
// The identity of a key is the key that this handle would write for the element that it reads from
// it. Most keys are their own identity, and are not recorded here. The others are aliases: another
// version of the type wrote them, or their element changes when it is read. Identities depend on the
// handle's type, so they decide only what this handle shows and which keys it writes to. They never
// affect which updates are retained.
//
// A key is recorded from the call to add until the call to remove. That can be slightly longer than
// it is visible, because updates that expire together are all hidden by the first call to Expire.
type aliases struct {
	ids index.Table[string] // the identity of each alias
	// keys holds the sorted keys of each element that has an alias, including the identity if it is a
	// key too.
	keys index.Table[[]string]
	used bool // there has been an alias
}

// identity returns the identity of a visible key.
func (a *aliases) identity(key string) string {
	if id, ok := a.ids.Lookup(key); ok {
		return id
	}
	return key
}

// add records that key, whose identity is id, has become visible. It reports whether that is the
// element's only key. The function isVisible reports whether another key is visible.
func (a *aliases) add(key, id string, isVisible func(key string) bool) bool {
	if id == key && !a.used {
		return true
	}
	keys := a.keys.Get(id)
	if id == key && keys == nil {
		return true
	}
	key = strings.Clone(key)
	if id == key {
		id = key // the argument may alias an update
	} else {
		a.used = true
		a.ids.Set(key, id)
	}
	if id == noIdentity {
		return true
	}
	if keys == nil && isVisible(id) && a.identity(id) == id {
		keys = []string{id}
	}
	i, _ := slices.BinarySearch(keys, key)
	a.keys.Set(id, slices.Concat(keys[:i], []string{key}, keys[i:]))
	return len(keys) == 0
}

// remove records that key is no longer visible. It reports whether that was the element's only key.
func (a *aliases) remove(key string) bool {
	if !a.used {
		return true
	}
	id := a.identity(key)
	if id != key {
		a.ids.Delete(key)
	}
	keys := a.keys.Get(id)
	i, found := slices.BinarySearch(keys, key)
	if !found {
		return true
	}
	keys = slices.Concat(keys[:i], keys[i+1:])
	onlyIdentity := len(keys) == 1 && keys[0] == id
	if len(keys) == 0 || onlyIdentity {
		a.keys.Delete(id)
	} else {
		a.keys.Set(strings.Clone(id), keys) // id may alias an update
	}
	return len(keys) == 0
}

package sealed

import (
	"errors"
	"fmt"
	"sync/atomic"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/textfile"
)

// A Keyring holds the keys of one or more maps. The first key seals new values, and every key opens
// the values that it sealed. A Keyring is safe for concurrent use, and printing it shows no key.
//
// The zero value has no keys, which suits a node that receives them after it starts.
type Keyring struct {
	keys atomic.Pointer[keySet] // fmt does not follow this pointer
}

// NewKeyring returns a keyring with the given keys. See [Keyring.SetKeys].
func NewKeyring(keys ...[]byte) (*Keyring, error) {
	k := new(Keyring)
	if err := k.SetKeys(keys...); err != nil {
		return nil, err
	}
	return k, nil
}

// LoadKeyring returns a keyring with the keys in the named file. See [Keyring.Load].
func LoadKeyring(name string) (*Keyring, error) {
	k := new(Keyring)
	if err := k.Load(name); err != nil {
		return nil, err
	}
	return k, nil
}

// SetKeys replaces the keys, and does not retain the slices. There must be at least one key. Each must
// be different, and consist of 16, 24, or 32 random bytes; prefer 32. After an error, the keyring keeps
// its previous keys.
//
// SetKeys changes no stored value. See [Map.Stale] and [Map.Reseal].
func (k *Keyring) SetKeys(keys ...[]byte) error {
	set, err := newKeySet(keys)
	if err != nil {
		return fmt.Errorf("sealed: %w", err)
	}
	k.keys.Store(set)
	return nil
}

// Load is like [Keyring.SetKeys], but reads the keys from the named file. The file has the format of
// [textfile.ReadKeys], except that the word "plain" is an error. To follow changes to the file, call
// Load from gossip.Config.Reload:
//
//	cfg.Reload = map[string]func() error{"secrets.key": func() error { return keys.Load("secrets.key") }}
func (k *Keyring) Load(name string) error {
	keys, err := textfile.ReadKeys(name)
	if errors.Is(err, textfile.ErrNoKeys) {
		return fmt.Errorf("sealed: %s: %w", name, textfile.ErrNoKeys) // without the advice to write "plain"
	}
	if err != nil {
		return fmt.Errorf("sealed: %w", err)
	}
	set, err := newKeySet(keys)
	if err != nil {
		return fmt.Errorf("sealed: %s: %w", name, err)
	}
	k.keys.Store(set)
	return nil
}

// IDs returns the IDs of the keys in order, each as 8 hex digits. An ID is not secret, and is the same
// on every node, so it can show that all nodes have finished a step of a rotation.
func (k *Keyring) IDs() []string {
	var ids []string
	for _, key := range k.current().all() {
		ids = append(ids, fmt.Sprintf("%x", key.id))
	}
	return ids
}

// String describes the keyring by its IDs.
func (k *Keyring) String() string { return fmt.Sprint("sealed.Keyring", k.IDs()) }

// current returns the keys. A nil keyring has none.
func (k *Keyring) current() *keySet {
	if k == nil {
		return nil
	}
	return k.keys.Load()
}

// A keySet is an immutable list of keys with distinct IDs. A nil keySet is empty.
type keySet struct{ keys []masterKey }

func newKeySet(secrets [][]byte) (*keySet, error) {
	if len(secrets) == 0 {
		return nil, errors.New("no keys were given")
	}
	set := new(keySet)
	for i, secret := range secrets {
		switch len(secret) {
		case 16, 24, 32:
		case 0:
			return nil, fmt.Errorf("key %d is empty or %q, but sealed values are always encrypted", i+1, textfile.PlainKey)
		default:
			return nil, fmt.Errorf("key %d has %d bytes, want 16, 24, or 32; decode hex or base64 with textfile.ParseKey", i+1, len(secret))
		}
		key, err := newMasterKey(secret)
		if err != nil {
			return nil, fmt.Errorf("key %d: %w", i+1, err)
		}
		if set.find(key.id) != nil {
			return nil, fmt.Errorf("key %d repeats an earlier key or its ID; remove or replace it", i+1)
		}
		set.keys = append(set.keys, key)
	}
	return set, nil
}

func (s *keySet) all() []masterKey {
	if s == nil {
		return nil
	}
	return s.keys
}

// find returns the key with the given ID, or nil.
func (s *keySet) find(id keyID) *masterKey {
	for i := range s.all() {
		if s.keys[i].id == id {
			return &s.keys[i]
		}
	}
	return nil
}

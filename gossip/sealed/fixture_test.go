package sealed_test

import (
	"bytes"
	"errors"
	"fmt"
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/gossiptest"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/sealed"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

var (
	oldKey = bytes.Repeat([]byte("old-key."), 4)
	newKey = bytes.Repeat([]byte("new-key."), 4)
)

func check(t testing.TB, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

func wantErr(t testing.TB, what string, err, want error) {
	t.Helper()
	if !errors.Is(err, want) {
		t.Errorf("%s: got error %v, want %v", what, err, want)
	}
}

func wantValue[V comparable](t testing.TB, m *sealed.Map[V], key string, want V) {
	t.Helper()
	if got, ok, err := m.Get(key); got != want || !ok || err != nil {
		t.Errorf("Get(%q) = %v, %t, %v; want %v", key, got, ok, err, want)
	}
}

func keyring(t testing.TB, keys ...[]byte) *sealed.Keyring {
	t.Helper()
	k, err := sealed.NewKeyring(keys...)
	check(t, err)
	return k
}

func attach[V any](t testing.TB, node *gossip.Node, space string, keys *sealed.Keyring) *sealed.Map[V] {
	t.Helper()
	m, err := sealed.Attach[V](node, space, keys, nil)
	check(t, err)
	return m
}

// boxes returns the model of a sealed space, which holds the ciphertext.
func boxes(node *gossip.Node, space string) *model.Map[[]byte] {
	return node.Model(space).(*model.Map[[]byte])
}

// A holder is a node with a sealed map in the space "secrets".
type holder struct {
	*sealed.Map[string]
	node *gossip.Node
	keys *sealed.Keyring
}

func newHolder(t testing.TB, node *gossip.Node) holder {
	t.Helper()
	keys := keyring(t, oldKey)
	return holder{attach[string](t, node, "secrets", keys), node, keys}
}

// box returns the ciphertext of a key.
func (h holder) box(key string) []byte {
	box, _ := boxes(h.node, "secrets").Get(key)
	return box
}

// onOneNode runs f with a holder in virtual time.
func onOneNode(t *testing.T, f func(t *testing.T, h holder)) {
	bubble.Test(t, func(t *testing.T) { f(t, newHolder(t, gossiptest.Start(t, "a").Node("a"))) })
}

// A quotingCodec stores strings, and fails with errors that quote them.
type quotingCodec struct{ failAppend bool }

type quotingError struct{ text string }

func (e quotingError) Error() string { return fmt.Sprintf("bad value %q", e.text) }

func (c quotingCodec) Append(b []byte, v string) ([]byte, error) {
	if c.failAppend {
		return nil, quotingError{v}
	}
	return append(b, v...), nil
}

func (quotingCodec) Decode(b []byte) (string, error) { return "", quotingError{string(b)} }

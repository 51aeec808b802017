package gcm

import (
	"bytes"
	"crypto/aes"
	"crypto/cipher"
	"testing"
)

// Nodes of different builds read each other's messages. With BoringCrypto, both ciphers are the
// same.
func TestFallbackHasStandardFormat(t *testing.T) {
	key := bytes.Repeat([]byte{7}, 32)
	standard, err := New(key)
	if err != nil {
		t.Fatal(err)
	}
	block, err := aes.NewCipher(key)
	if err != nil {
		t.Fatal(err)
	}
	fallback, err := newPrefixed(block)
	if err != nil {
		t.Fatal(err)
	}

	plain, covered := []byte("value"), []byte("header")
	for _, pair := range [][2]cipher.AEAD{{standard, fallback}, {fallback, standard}} {
		from, to := pair[0], pair[1]
		box := from.Seal([]byte("kept"), nil, plain, covered)[len("kept"):]
		if got, err := to.Open(nil, nil, box, covered); err != nil || !bytes.Equal(got, plain) {
			t.Errorf("%T opens the output of %T as %q, %v, want %q", to, from, got, err, plain)
		}
		if len(box) != len(plain)+to.Overhead() {
			t.Errorf("%T writes %d bytes, want %d", from, len(box), len(plain)+to.Overhead())
		}
		if bytes.Equal(box, from.Seal(nil, nil, plain, covered)) {
			t.Errorf("%T repeats its nonce", from)
		}

		for n := range box {
			if _, err := to.Open(nil, nil, box[:n], covered); err == nil {
				t.Errorf("%T accepts the first %d of %d bytes", to, n, len(box))
			}
		}
	}
}

package signing

import (
	"crypto/ed25519"
	"errors"
	"fmt"
	"slices"
)

// Verification errors. They may be wrapped, so test for them with [errors.Is].
var (
	// ErrUnknown means that no public key is known for the node, or that no trusted authority
	// vouches for the key that it used.
	ErrUnknown = errors.New("signing: no public key is known for the node")
	// ErrSignature means that the signature does not match the message under any of the node's
	// keys.
	ErrSignature = errors.New("signing: the signature does not match the key or the data")
)

// Key returns a function for gossip.Config.Sign that signs with key. Use [LoadKey] to read the key
// from a file. If key is nil or has the wrong length, the function returns nil, and gossip.Start
// fails.
func Key(key ed25519.PrivateKey) func(message []byte) []byte {
	return func(message []byte) []byte { return sign(key, message) }
}

// sign returns the signature of message, or nil if key has the wrong length.
func sign(key ed25519.PrivateKey, message []byte) []byte {
	if len(key) != ed25519.PrivateKeySize {
		return nil
	}
	return ed25519.Sign(key, message)
}

const voucherSize = ed25519.PublicKeySize + ed25519.SignatureSize

// Vouch returns a voucher: the authority's signed statement that key belongs to the named node.
// Pass it to [Vouched] on that node. A voucher does not expire. Vouch returns nil if either key has
// the wrong length.
func Vouch(authority ed25519.PrivateKey, node string, key ed25519.PublicKey) []byte {
	signature := sign(authority, claim(node, key))
	if signature == nil || len(key) != ed25519.PublicKeySize {
		return nil
	}
	return slices.Concat(key, signature)
}

// claim returns the message that an authority signs to vouch for a node's key.
func claim(node string, key ed25519.PublicKey) []byte {
	return slices.Concat([]byte("scuttlebutt key "), key, []byte(node))
}

// Vouched returns a function for gossip.Config.Sign that signs with key and includes the voucher
// from [Vouch] in each signature. If key or voucher has the wrong length, the function returns nil,
// and gossip.Start fails.
func Vouched(key ed25519.PrivateKey, voucher []byte) func(message []byte) []byte {
	return func(message []byte) []byte {
		signature := sign(key, message)
		if signature == nil || len(voucher) != voucherSize {
			return nil
		}
		return slices.Concat(voucher, signature)
	}
}

// Authority returns a function for gossip.Config.Verify that checks signatures made by [Vouched].
// It accepts a voucher from any of the given authorities. If one of their keys has the wrong
// length, the function rejects every signature with an error that says so.
func Authority(authorities ...ed25519.PublicKey) func(node string, message, signature []byte) error {
	for i, authority := range authorities {
		if len(authority) != ed25519.PublicKeySize {
			err := fmt.Errorf("signing: authority %d has a key of %d bytes, want %d", i+1, len(authority), ed25519.PublicKeySize)
			return func(string, []byte, []byte) error { return err }
		}
	}
	return func(node string, message, signature []byte) error {
		if len(signature) != voucherSize+ed25519.SignatureSize {
			return fmt.Errorf("%w: %d bytes", ErrSignature, len(signature))
		}
		key, vouched := ed25519.PublicKey(signature[:ed25519.PublicKeySize]), signature[ed25519.PublicKeySize:voucherSize]
		for _, authority := range authorities {
			if ed25519.Verify(authority, claim(node, key), vouched) {
				if ed25519.Verify(key, message, signature[voucherSize:]) {
					return nil
				}
				return ErrSignature
			}
		}
		return fmt.Errorf("%w: %q", ErrUnknown, node)
	}
}

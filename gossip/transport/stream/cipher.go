package stream

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/hkdf"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
)

// rekeyBytes is how many bytes are encrypted with one key in one direction.
const rekeyBytes = 64 << 30

// frameCipher encrypts the frames in one direction of a connection with a peer that does not
// support TLS. A nil frameCipher does not encrypt. It is not safe for concurrent use.
//
// A frame's nonce is its sequence number, so no two ciphers may be derived from the same key,
// handshake nonces, and direction.
type frameCipher struct {
	aead  cipher.AEAD
	count uint64 // frames so far
}

// The HKDF labels of the two directions. They are part of the wire format.
const (
	fromDialer   = "scuttlebutt stream 1: from the dialler"
	fromAcceptor = "scuttlebutt stream 1: from the acceptor"
)

// newFrameCipher returns the cipher for one direction, or nil if the key is empty.
func newFrameCipher(key []byte, dialer, acceptor nonce, direction string) (*frameCipher, error) {
	if len(key) == 0 {
		return nil, nil
	}
	salt := append(dialer[:], acceptor[:]...)
	derived, err := hkdf.Key(sha256.New, key, salt, direction, 32)
	if err != nil {
		return nil, fmt.Errorf("stream: %w", err)
	}
	block, err := aes.NewCipher(derived)
	if err != nil {
		return nil, fmt.Errorf("stream: %w", err)
	}
	aead, err := cipher.NewGCM(block)
	if err != nil {
		return nil, fmt.Errorf("stream: %w", err)
	}
	return &frameCipher{aead: aead}, nil
}

// overhead returns the number of bytes that encryption adds to a frame.
func (s *frameCipher) overhead() int {
	if s == nil {
		return 0
	}
	return s.aead.Overhead()
}

// seal appends the encrypted msg to b, and authenticates head with it.
func (s *frameCipher) seal(b, head, msg []byte) []byte {
	if s == nil {
		return append(b, msg...)
	}
	n := s.nextNonce()
	return s.aead.Seal(b, n[:], msg, head)
}

// open decrypts body in place.
func (s *frameCipher) open(head, body []byte) ([]byte, error) {
	if s == nil {
		return body, nil
	}
	n := s.nextNonce()
	msg, err := s.aead.Open(body[:0], n[:], body, head)
	if err != nil {
		return nil, ErrKey
	}
	return msg, nil
}

// nextNonce returns the nonce of the next frame.
func (s *frameCipher) nextNonce() [12]byte {
	var n [12]byte
	binary.BigEndian.PutUint64(n[4:], s.count)
	s.count++
	return n
}

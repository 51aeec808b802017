package swim

import (
	"bytes"
	"crypto/aes"
	"crypto/cipher"
	"encoding/binary"
	"slices"
	"sync/atomic"
)

// An Envelope wraps membership messages in a label with the cluster name, and encrypts them. It is
// safe for concurrent use. The format is memberlist's own, so that plain memberlist nodes
// understand it:
//
//	packet     label, encrypted message
//	stream     label (from the dialer only), 10, length of the rest (4 bytes), encrypted message
//	label      244, length of the cluster name (1 byte), cluster name
//	encrypted  1, nonce (12 bytes), AES-GCM ciphertext, tag (16 bytes)
//
// Either message may be preceded by a recipient mark; see [MarkPacket]. Without a key, the message
// is sent as it is, with no length. Encryption also authenticates the cluster name and, on a
// stream, the 5 header bytes. The first key encrypts, and every key decrypts.
//
// Between nodes with certificates, streams use TLS instead, and packets use session keys; see
// [Envelope.SealSession].
//
// memberlist could do all this itself. But its decoder also accepts an older format, selected by an
// unauthenticated byte, and fails on the result if that byte was changed. It therefore gets only
// messages that were decrypted and validated here.
type envelope struct {
	label   []byte
	cluster []byte
	keys    atomic.Pointer[[]cipher.AEAD] // a nil element means no encryption
}

const (
	labelType       = 244
	encryptedType   = 10
	encryptedFormat = 1
	encryptionBytes = 1 + 12 + 16 // added by encryption
)

func newEnvelope(cluster string, keys [][]byte) (*envelope, error) {
	e := &envelope{cluster: []byte(cluster)}
	e.label = append([]byte{labelType, byte(len(cluster))}, cluster...)
	return e, e.setKeys(keys)
}

// SetKeys replaces all keys. An empty key stands for no encryption.
func (e *envelope) setKeys(keys [][]byte) error {
	var aeads []cipher.AEAD
	for _, key := range keys {
		if len(key) == 0 {
			aeads = append(aeads, nil)
			continue
		}
		block, err := aes.NewCipher(key)
		if err != nil {
			return err
		}
		aead, err := cipher.NewGCMWithRandomNonce(block)
		if err != nil {
			return err
		}
		aeads = append(aeads, aead)
	}
	e.keys.Store(&aeads)
	return nil
}

// overhead returns the most bytes that an envelope adds to a packet. It always includes encryption,
// because keys can be set later.
func (e *envelope) overhead() int { return len(e.label) + encryptionBytes }

// HasKeys reports whether the list of keys is not empty. If it is, only peers with certificates are
// accepted.
func (e *envelope) hasKeys() bool { return len(*e.keys.Load()) > 0 }

// Seal returns the packet for msg, encrypted with the first key.
func (e *envelope) packet(msg []byte) []byte { return e.seal(msg, (*e.keys.Load())[0]) }

// SealWith returns the packet for msg, encrypted with aead unless that is nil.
func (e *envelope) seal(msg []byte, aead cipher.AEAD) []byte {
	b := make([]byte, 0, e.overhead()+len(msg))
	b = append(b, e.label...)
	if aead == nil {
		return append(b, msg...)
	}
	return aead.Seal(append(b, encryptedFormat), nil, msg, e.cluster)
}

// Open returns a copy of the message in a packet. It tries the envelope's keys, and then the
// published packet keys in more. If one of the latter fits, Open returns it as key.
func (e *envelope) openPacket(b []byte, more ...packetKey) (msg, key []byte, err error) {
	b, ok := bytes.CutPrefix(b, e.label)
	if !ok {
		return nil, nil, errLabel
	}
	if len(more) > 0 && len(b) > 0 && b[0] == sessionFormat && !e.allowsPlain() {
		return nil, nil, errNoSession
	}
	if msg, err = e.decrypt(b, e.cluster, *e.keys.Load()); err == nil {
		return msg, nil, nil
	}
	for _, k := range more {
		if msg, err := e.decrypt(b, e.cluster, []cipher.AEAD{k.seal}); err == nil {
			return msg, k.bytes, nil
		}
	}
	switch {
	case len(more) > 0 && !e.hasKeys():
		return nil, nil, errNotForUs // probably meant for a previous process at this address
	case e.allowsPlain():
		return bytes.Clone(b), nil, nil
	}
	return nil, nil, err
}

// allowsPlain reports whether unencrypted messages are accepted.
func (e *envelope) allowsPlain() bool { return slices.Contains(*e.keys.Load(), nil) }

// decrypt decrypts b with the first key that fits, into a new slice.
func (e *envelope) decrypt(b, covered []byte, keys []cipher.AEAD) ([]byte, error) {
	if len(b) <= encryptionBytes || b[0] != encryptedFormat {
		return nil, errKey
	}
	for _, aead := range keys {
		if aead == nil {
			continue
		}
		if msg, err := aead.Open(nil, nil, b[1:], covered); err == nil {
			return msg, nil
		}
	}
	return nil, errKey
}

// SealStream encodes msg for a connection. The dialer adds the label, and a mark if the recipient's
// incarnation is not nil. Inside TLS, the message is not encrypted again.
func (e *envelope) stream(msg []byte, dialed, inTLS bool, mark []byte) []byte {
	b := make([]byte, 0, len(e.label)+5+encryptionBytes+len(msg))
	if dialed {
		b = append(append(b, e.label...), mark...)
	}
	if inTLS || (*e.keys.Load())[0] == nil {
		return append(b, msg...)
	}
	aead := (*e.keys.Load())[0]
	head := binary.BigEndian.AppendUint32([]byte{encryptedType}, uint32(encryptionBytes+len(msg)))
	b = append(append(b, head...), encryptedFormat)
	return aead.Seal(b, nil, msg, append(head, e.cluster...))
}

// openStream reads and decrypts a message from a connection.
func (e *envelope) openStream(in *intake) ([]byte, error) {
	head, err := in.next(5)
	if err != nil {
		return nil, err
	}
	n := binary.BigEndian.Uint32(head[1:])
	if head[0] != encryptedType || n <= encryptionBytes || n > maxList {
		return nil, errKey
	}
	covered := append(bytes.Clone(head), e.cluster...)
	b, err := in.next(int(n))
	if err != nil {
		return nil, err
	}
	return e.decrypt(b, covered, *e.keys.Load())
}

// readLabel reads and checks the label at the start of a connection.
func (e *envelope) readLabel(in *intake) error {
	for _, n := range []int{2, len(e.cluster)} { // the length first, because a peer with a shorter name may send no more
		b, err := in.next(n)
		if err != nil {
			return err
		}
		if !bytes.HasSuffix(e.label[:in.pos], b) {
			return errLabel
		}
	}
	return nil
}

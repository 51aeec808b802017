package swim

import (
	"bytes"
	"crypto/aes"
	"crypto/cipher"
	"encoding/binary"
	"slices"
	"sync/atomic"
)

// An envelope is what all that membership sends travels in: the cluster's name, the
// label, and with a key a seal. The format is memberlist's own, so that its tools and
// other releases of it understand it:
//
//	packet   label, sealed message
//	stream   label (only from who connected), 10, length of the rest in 4 bytes, sealed message
//	         (in front of either message may be a mark, see addressee.go)
//	label    244, length of Config.Cluster in one byte, Config.Cluster
//	sealed   1, nonce of 12 bytes, what AES-GCM made of the message, tag of 16 bytes
//
// Without a key the message stands there as it is, without length. The seal covers the
// cluster's name, and on a stream the 5 bytes before it. There may be several keys: the first
// seals, and any opens.
//
// Between nodes with certificates a stream is in TLS, where it needs no seal, and packets are sealed
// with other keys: see session.go.
//
// memberlist could do this itself. Its decoder, though, also takes an older format, told
// apart by a byte that no seal covers, and fails on what comes out if that byte was changed.
// So it gets messages only that have been opened and checked here.
type envelope struct {
	label   []byte
	cluster []byte
	seals   atomic.Pointer[[]cipher.AEAD] // nil among them: plain
}

const (
	labelMark    = 244
	sealedStream = 10
	sealFormat   = 1
	sealBytes    = 1 + 12 + 16 // that a seal adds
)

func newEnvelope(cluster string, keys [][]byte) (*envelope, error) {
	e := &envelope{cluster: []byte(cluster)}
	e.label = append([]byte{labelMark, byte(len(cluster))}, cluster...)
	return e, e.setKeys(keys)
}

// setKeys replaces all keys; an empty one stands for no encryption.
func (e *envelope) setKeys(keys [][]byte) error {
	var seals []cipher.AEAD
	for _, key := range keys {
		if len(key) == 0 {
			seals = append(seals, nil)
			continue
		}
		block, err := aes.NewCipher(key)
		if err != nil {
			return err
		}
		seal, err := cipher.NewGCMWithRandomNonce(block)
		if err != nil {
			return err
		}
		seals = append(seals, seal)
	}
	e.seals.Store(&seals)
	return nil
}

// overhead is how many bytes an envelope adds to a packet, at most: keys may come later.
func (e *envelope) overhead() int { return len(e.label) + sealBytes }

// hasKeys reports whether there are keys, or messages need none.
func (e *envelope) hasKeys() bool { return len(*e.seals.Load()) > 0 }

// packet returns msg as it is sent in a packet.
func (e *envelope) packet(msg []byte) []byte { return e.seal(msg, (*e.seals.Load())[0]) }

// seal returns msg as it is sent in a packet, sealed with a key of another kind.
func (e *envelope) seal(msg []byte, seal cipher.AEAD) []byte {
	b := make([]byte, 0, e.overhead()+len(msg))
	b = append(b, e.label...)
	if seal == nil {
		return append(b, msg...)
	}
	return seal.Seal(append(b, sealFormat), nil, msg, e.cluster)
}

// openPacket returns the message in a packet, a copy. It may be sealed with one of more, too: then
// that is the key.
func (e *envelope) openPacket(b []byte, more ...packetKey) (msg, key []byte, err error) {
	b, ok := bytes.CutPrefix(b, e.label)
	if !ok {
		return nil, nil, errLabel
	}
	if len(more) > 0 && len(b) > 0 && b[0] == sessionFormat && !e.isPlain() {
		return nil, nil, errNoSession
	}
	if msg, err = e.open(b, e.cluster, *e.seals.Load()); err == nil {
		return msg, nil, nil
	}
	for _, k := range more {
		if msg, err := e.open(b, e.cluster, []cipher.AEAD{k.seal}); err == nil {
			return msg, k.bytes, nil
		}
	}
	switch {
	case len(more) > 0 && !e.hasKeys():
		return nil, nil, errNotForUs // most likely for a process that was here
	case e.isPlain():
		return bytes.Clone(b), nil, nil
	}
	return nil, nil, err
}

// isPlain reports whether messages without a seal are taken.
func (e *envelope) isPlain() bool { return slices.Contains(*e.seals.Load(), nil) }

// open returns a copy of what was sealed with one of some keys.
func (e *envelope) open(b, covered []byte, seals []cipher.AEAD) ([]byte, error) {
	if len(b) <= sealBytes || b[0] != sealFormat {
		return nil, errKey
	}
	for _, seal := range seals {
		if seal == nil {
			continue
		}
		if msg, err := seal.Open(nil, nil, b[1:], covered); err == nil {
			return msg, nil
		}
	}
	return nil, errKey
}

// stream returns msg as it is sent on a connection, dialled: by who connected, and then with
// a mark; inTLS: it needs no seal.
func (e *envelope) stream(msg []byte, dialled, inTLS bool, mark []byte) []byte {
	b := make([]byte, 0, len(e.label)+5+sealBytes+len(msg))
	if dialled {
		b = append(append(b, e.label...), mark...)
	}
	if inTLS || (*e.seals.Load())[0] == nil {
		return append(b, msg...)
	}
	seal := (*e.seals.Load())[0]
	head := binary.BigEndian.AppendUint32([]byte{sealedStream}, uint32(sealBytes+len(msg)))
	b = append(append(b, head...), sealFormat)
	return seal.Seal(b, nil, msg, append(head, e.cluster...))
}

// openStream takes a sealed message from a connection.
func (e *envelope) openStream(in *intake) ([]byte, error) {
	head, err := in.take(5)
	if err != nil {
		return nil, err
	}
	n := binary.BigEndian.Uint32(head[1:])
	if head[0] != sealedStream || n <= sealBytes || n > maxList {
		return nil, errKey
	}
	covered := append(bytes.Clone(head), e.cluster...)
	b, err := in.take(int(n))
	if err != nil {
		return nil, err
	}
	return e.open(b, covered, *e.seals.Load())
}

// openLabel takes the label from a connection.
func (e *envelope) openLabel(in *intake) error {
	for _, n := range []int{2, len(e.cluster)} { // who has a shorter name may say nothing more
		b, err := in.take(n)
		if err != nil {
			return err
		}
		if !bytes.HasSuffix(e.label[:in.pos], b) {
			return errLabel
		}
	}
	return nil
}

package swim

import (
	"bytes"
	"crypto/aes"
	"crypto/cipher"
	"crypto/rand"
	"encoding/hex"
	"net/netip"
	"strings"
	"sync"
	"time"
)

// PacketKeys encrypt the packets exchanged with nodes of release 81a32fe, which have certificates
// but no sessions. Each node generates a key and publishes it in its metadata. A former member can
// know these keys, so they are accepted only while such a node is a verified peer; see
// [Sessions.AdmitsLegacy].
//
// A message is encrypted with its receiver's key. A reply, however, may go to a process that this
// node has not heard of. It is encrypted with the replying node's own key, namely the one that the
// request used.
//
// PacketKeys is safe for concurrent use.
type packetKeys struct {
	mu        sync.Mutex
	own       []packetKey                 // the current key, then the previous one, which some peers may still use
	outdated  map[netip.AddrPort]struct{} // peers that last used the previous key
	requested [8]packetKey                // the peers' keys that recent requests used
	next      int                         // index into requested
}

type packetKey struct {
	bytes []byte
	seal  cipher.AEAD
}

const (
	packetKeyBytes = 32
	packetKeyLife  = time.Hour // PacketKeyLifetime is how long a key is current. It is then accepted for as long again.
	maxOutdated    = 10_000    // bounds PacketKeys.outdated, because a member can invent addresses
)

func newPacketKey(b []byte) packetKey {
	block, err := aes.NewCipher(b)
	if err != nil {
		panic(err) // the key has the wrong length
	}
	aead, err := cipher.NewGCMWithRandomNonce(block)
	if err != nil {
		panic(err) // the block size is not 16 bytes
	}
	return packetKey{b, aead}
}

// Rotate generates a new key.
func (k *packetKeys) renew() {
	b := make([]byte, packetKeyBytes)
	_, _ = rand.Read(b) // never fails
	k.mu.Lock()
	defer k.mu.Unlock()
	k.own = append([]packetKey{newPacketKey(b)}, k.own[:min(1, len(k.own))]...)
	k.outdated = map[netip.AddrPort]struct{}{}
}

// Current returns the key to publish. It returns nil if k is nil.
func (k *packetKeys) told() []byte {
	if k == nil {
		return nil
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.own[0].bytes
}

// RecordUse records which key a peer used for a packet.
func (k *packetKeys) heard(from netip.AddrPort, key []byte) {
	if k == nil {
		return
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	switch {
	case bytes.Equal(key, k.own[0].bytes):
		delete(k.outdated, from)
	case len(k.own) > 1 && bytes.Equal(key, k.own[1].bytes) && len(k.outdated) < maxOutdated:
		k.outdated[from] = struct{}{}
	}
}

// ForReply returns the cipher for replies to an address.
func (k *packetKeys) forAnswer(to netip.AddrPort) cipher.AEAD {
	k.mu.Lock()
	defer k.mu.Unlock()
	if _, ok := k.outdated[to]; ok {
		return k.own[1].seal
	}
	return k.own[0].seal
}

// ForMessage returns the cipher for a message to a peer with the given key. If the message expects
// a reply, that key is accepted for incoming packets for a while.
func (k *packetKeys) forMessage(theirs []byte, expectsReply bool) cipher.AEAD {
	key := newPacketKey(theirs)
	if !expectsReply {
		return key.seal
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	for _, old := range k.requested {
		if string(old.bytes) == string(theirs) {
			return key.seal
		}
	}
	k.requested[k.next] = key
	k.next = (k.next + 1) % len(k.requested)
	return key.seal
}

// Accepted returns all keys with which an incoming packet may be encrypted. It returns nil if k is
// nil.
func (k *packetKeys) list() []packetKey {
	if k == nil {
		return nil
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	var list []packetKey
	for _, keys := range [][]packetKey{k.own, k.requested[:]} {
		for _, key := range keys {
			if key.seal != nil {
				list = append(list, key)
			}
		}
	}
	return list
}

// PacketKey returns the packet key in a node's metadata, or nil.
func packetKeyOf(meta []byte) []byte {
	if len(meta) < metaBytes+packetKeyBytes {
		return nil
	}
	return meta[metaBytes:][:packetKeyBytes]
}

// keyPrefix begins what stands for the name of somebody whose key is known, but who is no member:
// another process of this node's name.
const keyPrefix = "\x00key "

// packetKeyNamed returns the key of who has a name of memberlist's, nil if there is none.
func (t *Transport) packetKeyNamed(name string) []byte {
	if digits, ok := strings.CutPrefix(name, keyPrefix); ok {
		key, err := hex.DecodeString(digits)
		if err != nil || len(key) != packetKeyBytes {
			return nil
		}
		return key
	}
	return t.roster.packetKey(name)
}

// rotatePacketKey periodically publishes a new packet key.
func (t *Transport) rotatePacketKey() {
	due := t.cfg.renewals
	if due == nil {
		ticker := time.NewTicker(packetKeyLife)
		defer ticker.Stop()
		due = ticker.C
	}
	for {
		select {
		case <-due:
			t.socks.packetKeys.renew()
			_ = t.list.Load().UpdateNode(time.Nanosecond) // the error only says that it did not wait for the broadcast
		case <-t.ctx.Done():
			return
		}
	}
}

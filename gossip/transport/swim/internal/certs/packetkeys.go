package certs

import (
	"bytes"
	"crypto/cipher"
	"crypto/rand"
	"net/netip"
	"sync"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/swim/internal/meta"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/swim/internal/mlwire"
)

// PacketKeys encrypt the packets exchanged with nodes of release 0.2, which have certificates
// but no sessions. Each node generates a key and publishes it in its metadata. A former member can
// know these keys, so they are accepted only while such a node is a verified peer; see
// [Sessions.AdmitsLegacy].
//
// A message is encrypted with its receiver's key. A reply, however, may go to a process that this
// node has not heard of. It is encrypted with the replying node's own key, namely the one that the
// request used.
//
// PacketKeys is safe for concurrent use.
type PacketKeys struct {
	mu        sync.Mutex
	own       []mlwire.Key                // the current key, then the previous one, which some peers may still use
	outdated  map[netip.AddrPort]struct{} // peers that last used the previous key
	requested [8]mlwire.Key               // the peers' keys that recent requests used
	next      int                         // index into requested
}

// PacketKeyLifetime is how long a key is current. It is then accepted for as long again.
const PacketKeyLifetime = time.Hour

// maxOutdated bounds PacketKeys.outdated, because a member can invent addresses.
const maxOutdated = 10_000

// Rotate generates a new key.
func (k *PacketKeys) Rotate() {
	b := make([]byte, meta.PacketKeySize)
	_, _ = rand.Read(b) // never fails
	k.mu.Lock()
	defer k.mu.Unlock()
	k.own = append([]mlwire.Key{mlwire.NewKey(b)}, k.own[:min(1, len(k.own))]...)
	k.outdated = map[netip.AddrPort]struct{}{}
}

// Current returns the key to publish. It returns nil if k is nil.
func (k *PacketKeys) Current() []byte {
	if k == nil {
		return nil
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.own[0].Bytes
}

// RecordUse records which key a peer used for a packet.
func (k *PacketKeys) RecordUse(from netip.AddrPort, key []byte) {
	k.mu.Lock()
	defer k.mu.Unlock()
	switch {
	case bytes.Equal(key, k.own[0].Bytes):
		delete(k.outdated, from)
	case len(k.own) > 1 && bytes.Equal(key, k.own[1].Bytes) && len(k.outdated) < maxOutdated:
		k.outdated[from] = struct{}{}
	}
}

// ForReply returns the cipher for replies to an address.
func (k *PacketKeys) ForReply(to netip.AddrPort) cipher.AEAD {
	k.mu.Lock()
	defer k.mu.Unlock()
	if _, ok := k.outdated[to]; ok {
		return k.own[1].AEAD
	}
	return k.own[0].AEAD
}

// ForMessage returns the cipher for a message to a peer with the given key. If the message expects
// a reply, that key is accepted for incoming packets for a while.
func (k *PacketKeys) ForMessage(theirs []byte, expectsReply bool) cipher.AEAD {
	key := mlwire.NewKey(theirs)
	if !expectsReply {
		return key.AEAD
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	for _, old := range k.requested {
		if string(old.Bytes) == string(theirs) {
			return key.AEAD
		}
	}
	k.requested[k.next] = key
	k.next = (k.next + 1) % len(k.requested)
	return key.AEAD
}

// Accepted returns all keys with which an incoming packet may be encrypted. It returns nil if k is
// nil.
func (k *PacketKeys) Accepted() []mlwire.Key {
	if k == nil {
		return nil
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	var list []mlwire.Key
	for _, keys := range [][]mlwire.Key{k.own, k.requested[:]} {
		for _, key := range keys {
			if key.AEAD != nil {
				list = append(list, key)
			}
		}
	}
	return list
}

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

// packetKeys encrypt the packets exchanged with nodes of release 81a32fe, which have certificates but
// no sessions. Each node generates a key and publishes it in its metadata. A former member can know
// these keys, so they are accepted only while such a node is a verified peer; see
// sessions.admitsLegacy.
//
// A message is sealed with the key of who is to get it. An answer, though, may be for a process of
// which this one has not heard: it is sealed with the answering node's own key, which who asks has. Of
// two, that is the one with which the question was sealed.
type packetKeys struct {
	mu    sync.Mutex
	own   []packetKey                 // the latest first, and the one before: not all have heard of a new one yet
	late  map[netip.AddrPort]struct{} // who has sealed with the one before, last
	asked [8]packetKey                // with which questions were sealed last
	next  int                         // of asked
}

type packetKey struct {
	bytes []byte
	seal  cipher.AEAD
}

const (
	packetKeyBytes = 32
	packetKeyLife  = time.Hour // of the latest; it opens packets for as long again
	lateMost       = 10_000    // addresses: a member may invent them
)

func newPacketKey(b []byte) packetKey {
	block, err := aes.NewCipher(b)
	if err != nil {
		panic(err) // its length is wrong
	}
	seal, err := cipher.NewGCMWithRandomNonce(block)
	if err != nil {
		panic(err) // it is a block of 16 bytes
	}
	return packetKey{b, seal}
}

// renew draws a new key.
func (k *packetKeys) renew() {
	b := make([]byte, packetKeyBytes)
	_, _ = rand.Read(b) // never fails
	k.mu.Lock()
	defer k.mu.Unlock()
	k.own = append([]packetKey{newPacketKey(b)}, k.own[:min(1, len(k.own))]...)
	k.late = map[netip.AddrPort]struct{}{}
}

// told returns what the metadata says of this node's key; nothing without certificates.
func (k *packetKeys) told() []byte {
	if k == nil {
		return nil
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.own[0].bytes
}

// heard notes with which key somebody has sealed a packet.
func (k *packetKeys) heard(from netip.AddrPort, key []byte) {
	if k == nil {
		return
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	switch {
	case bytes.Equal(key, k.own[0].bytes):
		delete(k.late, from)
	case len(k.own) > 1 && bytes.Equal(key, k.own[1].bytes) && len(k.late) < lateMost:
		k.late[from] = struct{}{}
	}
}

// forAnswer returns what answers to an address are sealed with.
func (k *packetKeys) forAnswer(to netip.AddrPort) cipher.AEAD {
	k.mu.Lock()
	defer k.mu.Unlock()
	if _, ok := k.late[to]; ok {
		return k.own[1].seal
	}
	return k.own[0].seal
}

// forMessage returns what a message is sealed with for a node of a key.
func (k *packetKeys) forMessage(theirs []byte, question bool) cipher.AEAD {
	key := newPacketKey(theirs)
	if !question {
		return key.seal
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	for _, old := range k.asked {
		if string(old.bytes) == string(theirs) {
			return key.seal
		}
	}
	k.asked[k.next] = key
	k.next = (k.next + 1) % len(k.asked)
	return key.seal
}

// list returns all with which a packet for this node may be sealed.
func (k *packetKeys) list() []packetKey {
	if k == nil {
		return nil
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	var list []packetKey
	for _, keys := range [][]packetKey{k.own, k.asked[:]} {
		for _, key := range keys {
			if key.seal != nil {
				list = append(list, key)
			}
		}
	}
	return list
}

// packetKeyOf returns the key in a node's metadata, nil if it has none.
func packetKeyOf(meta []byte) []byte {
	if len(meta) < metaBytes+packetKeyBytes {
		return nil
	}
	return meta[metaBytes:][:packetKeyBytes]
}

// keyName begins what stands for the name of somebody whose key is known, but who is no member:
// another process of this node's name.
const keyName = "\x00key "

// packetKeyNamed returns the key of who has a name of memberlist's, nil if there is none.
func (t *Transport) packetKeyNamed(name string) []byte {
	if digits, ok := strings.CutPrefix(name, keyName); ok {
		key, err := hex.DecodeString(digits)
		if err != nil || len(key) != packetKeyBytes {
			return nil
		}
		return key
	}
	return t.roster.packetKey(name)
}

// renewPacketKey gives this node a new packet key now and then.
func (t *Transport) renewPacketKey() {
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
			_ = t.list.Load().UpdateNode(time.Nanosecond) // its error is that it was not given time to wait
		case <-t.ctx.Done():
			return
		}
	}
}

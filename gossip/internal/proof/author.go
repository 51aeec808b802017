package proof

import (
	"encoding/binary"
	"slices"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/message"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// An Author creates proofs for the updates that one node has written. It is safe for concurrent use
// if Guard is set and Sign and Salt are safe for concurrent use.
type Author struct {
	// Cluster is the cluster name. A proof is valid only in this cluster.
	Cluster string
	// Node is the name of the signing node.
	Node string
	// Sign returns the signature of a message, or nil if it cannot sign at the moment.
	Sign func(message []byte) []byte
	// Signature is the maximum length of a signature, in bytes. A longer result from Sign counts as
	// a failure to sign.
	Signature int
	// Salt returns an unpredictable random number. It may return the same number for a short time,
	// which lets the Author reuse the hashes of recent updates.
	Salt func() uint64
	// Guard, if set, protects the Author's cache of hashes. It is typically a *sync.Mutex.
	Guard interface {
		Lock()
		Unlock()
	}

	cache leafCache
}

// Size returns the maximum size of a proof, in bytes.
func (a *Author) Size() int { return headerSize + maxHeight*len(hash{}) + a.Signature }

// Proves reports whether u was written by any incarnation of a.Node.
func (a *Author) Proves(u *model.Update) bool { return u.Replica.Node == a.Node }

// Prove returns a single proof for a batch of at most [message.MaxProved] of the node's updates, or
// nil if signing fails. [Reader.Sift] verifies such proofs.
func (a *Author) Prove(updates []*model.Update) []byte {
	t, salt, signature := a.sign(updates)
	if signature == nil {
		return nil
	}
	height := 0
	if len(updates) > 1 {
		height = groupMarker
	}
	b := appendHeader(make([]byte, 0, headerSize+len(signature)), len(t.leaves())-1, height, salt)
	return append(b, signature...)
}

// ProveEach attaches an individual proof to each of the given updates, which the node must have
// written. If signing fails, the affected updates are left unchanged.
func (a *Author) ProveEach(updates []*model.Update) {
	for group := range slices.Chunk(updates, message.MaxProved) {
		if t, salt, signature := a.sign(group); signature != nil {
			t.attachProofs(group, salt, signature)
		}
	}
}

// sign builds the Merkle tree of the updates and signs its root. The signature is nil if signing
// failed.
func (a *Author) sign(updates []*model.Update) (t tree, salt, signature []byte) {
	salt = binary.LittleEndian.AppendUint64(nil, a.Salt())
	t.reset(len(updates))
	if a.Guard != nil {
		a.Guard.Lock()
	}
	a.cache.fill(t.leaves(), updates, salt)
	if a.Guard != nil {
		a.Guard.Unlock()
	}
	signature = a.Sign(statement(a.Cluster, a.Node, salt, t.root()))
	if len(signature) == 0 || len(signature) > a.Signature {
		return t, salt, nil
	}
	return t, salt, signature
}

// leafCache caches the leaf hashes of an author's latest updates, because the same updates often go
// to other peers a moment later, in different trees.
type leafCache struct {
	hasher hasher
	latest [message.MaxProved]struct {
		salt, epoch, version uint64
		hash                 hash
	}
}

// fill sets nodes to the leaf hashes of the updates.
func (l *leafCache) fill(nodes []hash, updates []*model.Update, salt []byte) {
	n := binary.LittleEndian.Uint64(salt)
	for i, u := range updates {
		x := &l.latest[u.Version%message.MaxProved]
		if x.salt != n || x.epoch != u.Replica.Epoch || x.version != uint64(u.Version) {
			x.salt = n
			x.epoch = u.Replica.Epoch
			x.version = uint64(u.Version)
			x.hash = l.hasher.leaf(u, salt)
		}
		nodes[i] = x.hash
	}
}

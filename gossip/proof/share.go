package proof

import "github.com/insecure-scuttlebutt/scuttlebutt/model"

// sharing is how many levels of a tree have the updates that share their proofs. If there were more of them, the
// last one left would keep more memory than a proof of its own takes several times.
const sharing = 4

// branch is a part of a tree that has been signed: it makes the proofs of the updates in it.
type branch struct {
	model.Proofs
	nodes  []hash // as in a tree: the root is 1
	height int    // of the whole tree
	salt   [saltSize]byte
	end    []byte // of all proofs: what is beside the way from the branch to the root, and the signature
}

// share gives updates their proofs: they are the leaves of the tree, which has been signed.
func (t *tree) share(updates []*model.Update, salt, signature []byte) {
	levels := min(t.height, sharing)
	for first := 0; first < len(updates); first += 1 << levels {
		b := &branch{nodes: make([]hash, 2<<levels), height: t.height, salt: [saltSize]byte(salt)}
		root := (1<<t.height + first) >> levels
		for level := range levels + 1 {
			copy(b.nodes[1<<level:2<<level], t.nodes[root<<level:])
		}
		b.end = make([]byte, 0, (t.height-levels)*len(hash{})+len(signature))
		for at := root; at > 1; at /= 2 {
			b.end = append(b.end, t.nodes[at^1][:]...)
		}
		b.end = append(b.end, signature...)
		b.Size, b.Maker = headSize+levels*len(hash{})+len(b.end), b
		for i, u := range updates[first:min(first+1<<levels, len(updates))] {
			u.ShareProofs(&b.Proofs, first+i)
		}
	}
}

// AppendProof implements model.Proofs.Maker. place is the index of the update in the tree.
func (b *branch) AppendProof(to []byte, place int) []byte {
	to = appendHead(to, place, b.height, b.salt[:])
	leaves := len(b.nodes) / 2
	for at := leaves + place%leaves; at > 1; at /= 2 {
		to = append(to, b.nodes[at^1][:]...)
	}
	return append(to, b.end...)
}

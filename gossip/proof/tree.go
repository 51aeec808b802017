package proof

import (
	"crypto/sha256"
	"encoding/binary"
	"math/bits"
	"slices"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

const (
	maxHeight   = 10 // of a tree of message.MaxProved leaves
	groupMarker = 15 // in place of the height: the proof is that of several updates, see [Author.Prove]
	saltSize    = 8
	headerSize  = 2 + saltSize
)

// appendHeader appends what a proof begins with.
func appendHeader(b []byte, index, height int, salt []byte) []byte {
	return append(append(b, byte(index), byte(index>>8<<4|height)), salt...)
}

// hash is a node of a tree.
type hash [16]byte

const (
	leafTag = iota
	innerTag
)

// innerHash returns the hash of two nodes.
func innerHash(left, right *hash) hash {
	var b [1 + 2*len(left)]byte
	b[0] = innerTag
	copy(b[1:], left[:])
	copy(b[1+len(left):], right[:])
	sum := sha256.Sum256(b[:])
	return hash(sum[:len(hash{})])
}

// tree is a Merkle tree of updates that are all there. Nodes with nothing below them are zero. Once the leaves are
// set, root makes the others.
type tree struct {
	nodes  []hash // the root is 1, and below i are 2i and 2i+1
	height int
	count  int // leaves
}

// reset makes room for so many leaves.
func (t *tree) reset(leaves int) {
	t.count, t.height = leaves, bits.Len(uint(leaves-1))
	n := 2 << t.height
	t.nodes = slices.Grow(t.nodes[:0], n)[:n]
	clear(t.nodes)
}

func (t *tree) leaves() []hash { return t.nodes[1<<t.height:][:t.count] }

func (t *tree) root() *hash {
	for first, last := 1<<t.height/2, (1<<t.height+t.count-1)/2; first > 0; first, last = first/2, last/2 {
		for i := first; i <= last; i++ {
			t.nodes[i] = innerHash(&t.nodes[2*i], &t.nodes[2*i+1])
		}
	}
	return &t.nodes[1]
}

// hasher makes leaves. It uses its memory again, and is not safe for concurrent use.
type hasher struct{ b []byte }

// leaf returns the hash of an update.
func (h *hasher) leaf(u *model.Update, salt []byte) hash {
	b := append(h.b[:0], leafTag)
	b = append(b, salt...)
	b = binary.LittleEndian.AppendUint64(b, uint64(u.Time))
	b = binary.LittleEndian.AppendUint64(b, uint64(u.Expires))
	b = append(b, byte(u.Kind))
	b = appendDot(b, u.Dot)
	b = appendSized(b, u.Space)
	b = appendSized(b, u.Key)
	b = appendSized(b, u.Value)
	b = binary.AppendUvarint(b, uint64(u.Context.Len()))
	for r, v := range u.Context.All() {
		b = appendDot(b, clock.Dot{Replica: r, Version: v})
	}
	for _, d := range u.Deps.All() {
		b = appendDot(b, d)
	}
	sum := sha256.Sum256(b)
	if h.b = b; cap(b) > 64<<10 {
		h.b = nil // one large update needs no memory for ever
	}
	return hash(sum[:len(hash{})])
}

func appendDot(b []byte, d clock.Dot) []byte {
	b = appendSized(b, d.Replica.Node)
	b = binary.LittleEndian.AppendUint64(b, d.Replica.Epoch)
	return binary.LittleEndian.AppendUint64(b, uint64(d.Version))
}

func appendSized[T string | []byte](b []byte, s T) []byte {
	b = binary.AppendUvarint(b, uint64(len(s)))
	return append(b, s...)
}

// statement returns what is signed of a tree.
func statement(cluster, node string, salt []byte, root *hash) []byte {
	b := make([]byte, 0, 64+len(cluster)+len(node))
	b = append(b, "scuttlebutt updates"...)
	b = append(append(b, byte(len(cluster))), cluster...)
	b = append(append(b, byte(len(node))), node...)
	b = append(b, salt...)
	return append(b, root[:]...)
}

// branchHeight is how many levels of a tree have the updates that share their proofs. If there were more of them, the
// last one left would keep more memory than a proof of its own takes several times.
const branchHeight = 4

// branch is a part of a tree that has been signed: it makes the proofs of the updates in it.
type branch struct {
	model.Proofs
	nodes  []hash // as in a tree: the root is 1
	height int    // of the whole tree
	salt   [saltSize]byte
	suffix []byte // of all proofs: what is beside the way from the branch to the root, and the signature
}

// attachProofs gives updates their proofs: they are the leaves of the tree, which has been signed.
func (t *tree) attachProofs(updates []*model.Update, salt, signature []byte) {
	levels := min(t.height, branchHeight)
	for first := 0; first < len(updates); first += 1 << levels {
		b := &branch{nodes: make([]hash, 2<<levels), height: t.height, salt: [saltSize]byte(salt)}
		root := (1<<t.height + first) >> levels
		for level := range levels + 1 {
			copy(b.nodes[1<<level:2<<level], t.nodes[root<<level:])
		}
		b.suffix = make([]byte, 0, (t.height-levels)*len(hash{})+len(signature))
		for at := root; at > 1; at /= 2 {
			b.suffix = append(b.suffix, t.nodes[at^1][:]...)
		}
		b.suffix = append(b.suffix, signature...)
		b.Size, b.Maker = headerSize+levels*len(hash{})+len(b.suffix), b
		for i, u := range updates[first:min(first+1<<levels, len(updates))] {
			u.ShareProofs(&b.Proofs, first+i)
		}
	}
}

// AppendProof implements model.Proofs.Maker. place is the index of the update in the tree.
func (b *branch) AppendProof(to []byte, index int) []byte {
	to = appendHeader(to, index, b.height, b.salt[:])
	leaves := len(b.nodes) / 2
	for at := leaves + index%leaves; at > 1; at /= 2 {
		to = append(to, b.nodes[at^1][:]...)
	}
	return append(to, b.suffix...)
}

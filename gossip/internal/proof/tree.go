package proof

import (
	"crypto/sha256"
	"encoding/binary"
	"math/bits"
	"slices"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
	"github.com/insecure-scuttlebutt/scuttlebutt/model/driver"
)

const (
	maxHeight   = 10 // height of a tree with message.MaxProved leaves
	groupMarker = 15 // in place of the height, marks the proof of a group; see [Author.Prove]
	saltSize    = 8
	headerSize  = 2 + saltSize
)

// appendHeader appends the header of a proof: a 12-bit leaf index, a 4-bit tree height, and the
// salt.
func appendHeader(b []byte, index, height int, salt []byte) []byte {
	return append(append(b, byte(index), byte(index>>8<<4|height)), salt...)
}

// hash is a node of a Merkle tree: a truncated SHA-256 hash.
type hash [16]byte

const (
	leafTag = iota
	innerTag
)

// innerHash returns the hash of the parent of two nodes.
func innerHash(left, right *hash) hash {
	var b [1 + 2*len(left)]byte
	b[0] = innerTag
	copy(b[1:], left[:])
	copy(b[1+len(left):], right[:])
	sum := sha256.Sum256(b[:])
	return hash(sum[:len(hash{})])
}

// tree is a complete Merkle tree. Nodes without any leaves below them are zero. After the leaves
// are set, root computes the inner nodes.
type tree struct {
	nodes  []hash // the root is at 1, and the children of i are at 2i and 2i+1
	height int
	count  int // number of leaves
}

// reset clears the tree and sizes it for the given number of leaves.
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

// hasher computes leaf hashes. It reuses a buffer, so it is not safe for concurrent use.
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
	h.b = b
	if cap(b) > 64<<10 {
		h.b = nil // don't keep a large buffer for the sake of one update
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

// statement returns the message that is signed for a tree.
func statement(cluster, node string, salt []byte, root *hash) []byte {
	b := make([]byte, 0, 64+len(cluster)+len(node))
	b = append(b, "scuttlebutt updates"...)
	b = append(append(b, byte(len(cluster))), cluster...)
	b = append(append(b, byte(len(node))), node...)
	b = append(b, salt...)
	return append(b, root[:]...)
}

// branchHeight is the height of the subtrees whose updates share memory for their proofs. With
// taller subtrees, the last surviving update would keep several times the memory of an individual
// proof alive.
const branchHeight = 4

// branch is a subtree of a signed tree. It builds the proofs of its updates on demand.
type branch struct {
	driver.Proofs
	nodes  []hash // laid out like tree.nodes
	height int    // height of the whole tree
	salt   [saltSize]byte
	suffix []byte // common to all proofs: the siblings from the branch to the root, and the signature
}

// attachProofs gives each update an individual proof. The updates must be the leaves of t, and
// signature must cover its root.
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

// AppendProof implements driver.Proofs.Maker. index is the position of the update in the tree.
func (b *branch) AppendProof(to []byte, index int) []byte {
	to = appendHeader(to, index, b.height, b.salt[:])
	leaves := len(b.nodes) / 2
	for at := leaves + index%leaves; at > 1; at /= 2 {
		to = append(to, b.nodes[at^1][:]...)
	}
	return append(to, b.suffix...)
}

package proof

import (
	"bytes"
	"errors"
	"slices"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/message"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// Errors for updates that fail verification. A [Reader] also returns the errors of its verify
// function.
var (
	// ErrNone means that an update has no proof.
	ErrNone = errors.New("proof: the update is not signed")
	// ErrWrong means that a proof is malformed or belongs to a different update.
	ErrWrong = errors.New("proof: the signature does not match the update")
)

// A Reader verifies proofs. It is not safe for concurrent use.
type Reader struct {
	cluster   string
	verify    func(node string, message, signature []byte) error
	hasher    hasher
	last      partialTree
	groupTree tree                    // scratch space for the tree of one group
	group     []*model.Update         // scratch space for the updates of one group
	rejected  map[*model.Update]error // updates of the current message whose group proof is invalid
	failures  int                     // number of invalid group proofs in the current message
	verified  [2]map[string]string    // verified signatures by statement, in two generations, newest first
}

// NewReader returns a Reader for updates of the given cluster. verify must return nil only if
// signature is a valid signature of message by the named node.
func NewReader(cluster string, verify func(node string, message, signature []byte) error) *Reader {
	return &Reader{cluster: cluster, verify: verify, rejected: map[*model.Update]error{}, verified: [2]map[string]string{{}, {}}}
}

// maxVerified is the number of signatures in one generation of the cache.
const maxVerified = 4096

// partialTree holds the verified nodes of the tree from the latest call to Check. It lets further
// updates of that tree stop hashing at the first verified node.
type partialTree struct {
	node      string
	signature []byte
	salt      [saltSize]byte
	height    int
	verified  [2 * message.MaxProved]bool
	nodes     [2 * message.MaxProved]hash
}

// parsedProof is the decoded proof of a single update.
type parsedProof struct {
	index, height   int
	salt, signature []byte
	path            []byte
}

func parse(proof []byte) (p parsedProof, ok bool) {
	if len(proof) < headerSize {
		return p, false
	}
	p.index = int(proof[0]) | int(proof[1]>>4)<<8
	p.height = int(proof[1] & 15)
	p.salt = proof[2:headerSize]
	if p.height > maxHeight || p.index >= 1<<p.height || len(proof) <= headerSize+p.height*len(hash{}) {
		return p, false
	}
	rest := proof[headerSize:]
	p.path, p.signature = rest[:p.height*len(hash{})], rest[p.height*len(hash{}):]
	return p, true
}

// sibling returns the hash of the path's sibling at a level, counted from the leaves.
func (p *parsedProof) sibling(level int) *hash {
	return (*hash)(p.path[level*len(hash{}):])
}

// Check verifies that u was written by the node that it names. It returns nil, [ErrNone],
// [ErrWrong], or the error from the Reader's verify function.
func (r *Reader) Check(u *model.Update) error {
	proof := u.Proof()
	if len(proof) == 0 {
		return ErrNone
	}
	p, ok := parse(proof)
	if !ok {
		return ErrWrong
	}
	t := &r.last
	if t.node != u.Replica.Node || t.height != p.height || !bytes.Equal(t.salt[:], p.salt) || !bytes.Equal(t.signature, p.signature) {
		t.node = u.Replica.Node
		t.height = p.height
		t.signature = append(t.signature[:0], p.signature...)
		copy(t.salt[:], p.salt)
		clear(t.verified[:])
	}
	var path [maxHeight + 1]hash
	path[0] = r.hasher.leaf(u, p.salt)
	at, level := 1<<p.height+p.index, 0
	for ; at > 1 && !t.verified[at]; at, level = at/2, level+1 {
		if at%2 == 0 {
			path[level+1] = innerHash(&path[level], p.sibling(level))
		} else {
			path[level+1] = innerHash(p.sibling(level), &path[level])
		}
	}
	if !t.verified[at] {
		if err := r.checkRoot(t.node, t.salt[:], t.signature, &path[level]); err != nil {
			return err
		}
		t.verified[1], t.nodes[1] = true, path[level]
	}
	if t.nodes[at] != path[level] {
		return ErrWrong
	}
	for above, i := at, level; above > 1; above, i = above/2, i+1 { // a relayed proof must be valid all the way up
		if t.nodes[above^1] != *p.sibling(i) {
			return ErrWrong
		}
	}
	for at, level = 1<<p.height+p.index, 0; at > 1 && !t.verified[at]; at, level = at/2, level+1 {
		t.verified[at], t.nodes[at] = true, path[level]
		t.verified[at^1], t.nodes[at^1] = true, *p.sibling(level)
	}
	return nil
}

// checkRoot verifies a node's signature of a root, unless the signature is cached.
func (r *Reader) checkRoot(node string, salt, signature []byte, root *hash) error {
	message := statement(r.cluster, node, salt, root)
	for _, known := range r.verified {
		if old, ok := known[string(message)]; ok && old == string(signature) {
			return nil
		}
	}
	if err := r.verify(node, message, signature); err != nil {
		return err
	}
	if len(r.verified[0]) == maxVerified {
		r.verified[0], r.verified[1] = map[string]string{}, r.verified[0]
	}
	r.verified[0][string(message)] = string(signature)
	return nil
}

// maxFailures limits the invalid updates, and the invalid group proofs, that are verified in one
// message. The rest are rejected without verification.
const maxFailures = 64

// Sift verifies the updates in a freshly decoded message, and removes those that fail, along with
// the updates that follow them in their batch. It returns the number of updates that it rejected,
// not counting those followers.
//
// Sift calls refuse with each update that fails and the reason. If refuse returns false, the update
// is kept. After 64 rejections, Sift rejects the remaining updates without calling refuse.
//
// The engine treats the result as a message that was cut short, and requests the missing updates in
// later exchanges, possibly from other peers.
func (r *Reader) Sift(m *message.Message, refuse func(u *model.Update, why error) bool) (bad int) {
	isBad := func(u *model.Update) bool {
		if bad < maxFailures {
			if err := r.verifyUpdate(u); err == nil || !refuse(u, err) {
				return false
			}
		}
		bad++
		return true
	}
	r.failures = 0
	defer clear(r.rejected)
	for i := range m.Batches {
		b := &m.Batches[i]
		r.verifyGroups(b.Updates)
		n := slices.IndexFunc(b.Updates, isBad)
		if n < 0 {
			continue
		}
		b.Updates = b.Updates[:n]
		if m.Kind == message.Live {
			continue // the gap shows that updates are missing, and the receiver fetches them immediately
		}
		b.Through = b.From
		if n > 0 {
			b.Through = b.Updates[n-1].Version
		}
	}
	if m.Repair != nil {
		r.verifyGroups(m.Repair.Updates)
		m.Repair.Updates = slices.DeleteFunc(m.Repair.Updates, isBad)
	}
	if bad == 0 {
		return 0
	}
	m.Batches = slices.DeleteFunc(m.Batches, func(b message.Batch) bool { return b.Through == b.From })
	for i := range m.Batches {
		m.Batches[i].Closed = false // a removed update may have been the one that closed a hole
	}
	return bad
}

// verifyUpdate returns the reason to reject an update, or nil if its proof is valid.
func (r *Reader) verifyUpdate(u *model.Update) error {
	switch err := r.rejected[u]; {
	case err != nil:
		return err
	case u.SharesProofs():
		return nil // verifyGroups has verified it
	default:
		return r.Check(u)
	}
}

// verifyGroups verifies the group proofs among the updates. Each update of a valid group gets an
// individual proof, and those of an invalid group are added to r.rejected.
func (r *Reader) verifyGroups(updates []*model.Update) {
	for len(updates) > 0 {
		proof := updates[0].Proof()
		if len(proof) <= headerSize || proof[1]&15 != groupMarker {
			updates = updates[1:]
			continue
		}
		// The other updates of the group follow without proofs. An update with its own proof is not
		// part of the group.
		n, count := 0, int(proof[0])|int(proof[1]>>4)<<8+1
		r.group = r.group[:0]
		for ; n < len(updates) && len(r.group) < count && updates[n].Replica == updates[0].Replica; n++ {
			if n == 0 || updates[n].ProofSize() == 0 {
				r.group = append(r.group, updates[n])
			}
		}
		err := ErrWrong
		if r.failures < maxFailures {
			err = r.verifyGroup(r.group, count, proof[2:headerSize], proof[headerSize:])
		}
		if err != nil {
			r.failures++
			for _, u := range r.group {
				r.rejected[u] = err
			}
		}
		clear(r.group)
		updates = updates[n:]
	}
}

// verifyGroup verifies a proof that claims to cover count updates.
func (r *Reader) verifyGroup(updates []*model.Update, count int, salt, signature []byte) error {
	if len(updates) != count || count > message.MaxProved {
		return ErrWrong
	}
	r.groupTree.reset(count)
	leaves := r.groupTree.leaves()
	for i, u := range updates {
		leaves[i] = r.hasher.leaf(u, salt)
	}
	if err := r.checkRoot(updates[0].Replica.Node, salt, signature, r.groupTree.root()); err != nil {
		return err
	}
	r.groupTree.attachProofs(updates, salt, signature)
	return nil
}

package model

// MaxProof is the maximum size in bytes of a proof, the signature data attached to an update.
const MaxProof = 1<<16 - 1

// Proofs generates the proofs (signature data) for a batch of updates on demand. The updates share
// it, so it must not be modified.
type Proofs struct {
	// Size is the size of each proof in bytes. It must not exceed [MaxProof].
	Size int
	// Maker generates the proofs.
	Maker interface {
		// AppendProof appends the proof with the given number to b and returns the extended slice.
		// It must be safe for concurrent use.
		AppendProof(b []byte, number int) []byte
	}
}

// Proof returns the signature data that proves which node wrote u, or nil if u is unsigned. The
// proof is not part of the update's content, and two copies of an update may have different proofs.
func (u *Update) Proof() []byte {
	if u.proofs != nil {
		return u.AppendProof(make([]byte, 0, u.proofs.Size))
	}
	return u.ownProof()
}

// AppendProof appends u's proof, if any, to b and returns the extended slice.
func (u *Update) AppendProof(b []byte) []byte {
	if u.proofs != nil {
		return u.proofs.Maker.AppendProof(b, int(u.proof))
	}
	return append(b, u.ownProof()...)
}

// ProofSize returns the size of u's proof in bytes, or 0 if u is unsigned.
func (u *Update) ProofSize() int {
	if u.proofs != nil {
		return u.proofs.Size
	}
	return len(u.ownProof())
}

// ownProof returns the proof that is stored after u.Value, or nil if there is none.
func (u *Update) ownProof() []byte {
	n := len(u.Value)
	if u.proofs != nil || u.proof == 0 || cap(u.Value)-n < int(u.proof) {
		return nil
	}
	return u.Value[n : n+int(u.proof) : n+int(u.proof)]
}

// SetValue sets the value and proof of an update that is under construction. The last proof bytes
// of valueAndProof are the proof, and the rest is the value. The proof size must not exceed
// [MaxProof]. The update retains the slice.
func (u *Update) SetValue(valueAndProof []byte, proof int) {
	n := len(valueAndProof)
	u.Value, u.proof, u.proofs = valueAndProof[:n-proof:n], uint16(proof), nil
}

// ShareProofs sets the proof of an update that is under construction to the proof with the given
// number in p.
func (u *Update) ShareProofs(p *Proofs, number int) {
	u.proofs, u.proof = p, uint16(number)
}

// SharesProofs reports whether u's proof was set by [Update.ShareProofs].
func (u *Update) SharesProofs() bool { return u.proofs != nil }

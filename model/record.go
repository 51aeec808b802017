package model

// record holds an update and the buffer for its key and value. They have the same lifetime, and a
// single object is cheaper to allocate and to garbage-collect than two.
type record[Buf any] struct {
	update Update
	buf    Buf
}

// Clone returns a copy of u that has its own Key and Value, so the caller may reuse or release the
// originals. The copy shares Context and Deps with u.
func (u *Update) Clone() *Update {
	proof := u.ownProof()
	clone, buf := allocUpdate(len(u.Key) + len(u.Value) + len(proof))
	clone.Replica.Node, clone.Replica.Epoch, clone.Version = u.Replica.Node, u.Replica.Epoch, u.Version
	clone.Time, clone.Expires = u.Time, u.Expires
	clone.Space, clone.Kind = u.Space, u.Kind
	clone.Context, clone.Deps = u.Context, u.Deps
	n := copy(buf, u.Key)
	m := n + copy(buf[n:], u.Value)
	clone.Key, clone.Value = buf[:n:n], buf[n:m]
	if u.proofs != nil {
		clone.proofs, clone.proof = u.proofs, u.proof
	} else if len(proof) > 0 {
		clone.proof = uint16(copy(buf[m:], proof))
	}
	return clone
}

// allocUpdate returns a zero update and an n-byte buffer, in one allocation if n is small. Together
// with the 144 bytes of an Update, each buffer size fills one of the runtime's size classes.
func allocUpdate(n int) (*Update, []byte) {
	switch {
	case n <= 16:
		r := new(record[[16]byte])
		return &r.update, r.buf[:n:n]
	case n <= 32:
		r := new(record[[32]byte])
		return &r.update, r.buf[:n:n]
	case n <= 48:
		r := new(record[[48]byte])
		return &r.update, r.buf[:n:n]
	case n <= 64:
		r := new(record[[64]byte])
		return &r.update, r.buf[:n:n]
	case n <= 80:
		r := new(record[[80]byte])
		return &r.update, r.buf[:n:n]
	case n <= 96:
		r := new(record[[96]byte])
		return &r.update, r.buf[:n:n]
	case n <= 112:
		r := new(record[[112]byte])
		return &r.update, r.buf[:n:n]
	case n <= 144:
		r := new(record[[144]byte])
		return &r.update, r.buf[:n:n]
	case n <= 176:
		r := new(record[[176]byte])
		return &r.update, r.buf[:n:n]
	case n <= 208:
		r := new(record[[208]byte])
		return &r.update, r.buf[:n:n]
	case n <= 240:
		r := new(record[[240]byte])
		return &r.update, r.buf[:n:n]
	case n <= 272: // this size and the next mostly hold updates with a proof
		r := new(record[[272]byte])
		return &r.update, r.buf[:n:n]
	case n <= 336:
		r := new(record[[336]byte])
		return &r.update, r.buf[:n:n]
	}
	return new(Update), make([]byte, n)
}

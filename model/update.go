package model

import (
	"bytes"
	"cmp"
	"slices"
	"time"
	"unsafe"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
)

// Kind is a model-defined tag on an update. The engine interprets only the [Tombstone] bit.
type Kind uint8

// Tombstone is the [Kind] bit that marks an update whose only effect is to delete something. The
// engine excludes tombstones from the state hash and eventually garbage-collects them.
const Tombstone Kind = 1 << 7

// Update is a single replicated write. It corresponds to the delta (r, k, v, n) in section 3 of the
// Scuttlebutt paper, extended with a timestamp and flags.
//
// An Update is immutable once issued. It may be retained indefinitely and read from any goroutine.
// Neither the Update nor the bytes it refers to may be modified.
type Update struct {
	// Dot identifies the update by its writer's replica and version.
	clock.Dot
	// Time is when the update was written. It is later than every timestamp that the writer had
	// seen, except that joined updates share a timestamp (see [Tx]).
	Time clock.Timestamp
	// Space is the name of the space that the update belongs to.
	Space string
	// Key identifies the item that the update changes. The model defines its format.
	Key []byte
	// Value is the payload. The model defines its format.
	Value []byte
	// Kind is the model's tag for the update.
	Kind  Kind
	proof uint16 // size of the proof stored after Value, or its index in proofs
	// Context is an optional version vector of the updates to the same key that the writer had
	// seen. [Set] and [Register] use it to detect concurrent writes.
	Context clock.Vector
	// Deps optionally lists updates that must be applied before this one. The engine stops waiting
	// for a dependency that has been lost.
	Deps clock.Dots
	// Expires is the time from which the update is hidden, or 0 if it never expires. See [Expirer].
	Expires clock.Timestamp
	proofs  *Proofs // shared proofs; if nil, any proof is stored after Value
}

// IsTombstone reports whether u.Kind has the [Tombstone] bit set.
func (u *Update) IsTombstone() bool { return u.Kind&Tombstone != 0 }

// Collectable reports whether u is a tombstone or has an expiry time. Such an update can be
// garbage-collected without being superseded, so it is excluded from the state hash.
func (u *Update) Collectable() bool { return u.IsTombstone() || u.Expires != 0 }

// expired reports whether u expires at or before the given time.
func (u *Update) expired(at clock.Timestamp) bool { return u.Expires != 0 && u.Expires <= at }

// Draft is a write that has not been issued yet. The engine turns it into an [Update] by assigning
// a replica, a version, and a timestamp. Key and Value are copied, so the caller may reuse them
// after the write returns.
type Draft struct {
	Key     []byte       // becomes Update.Key
	Value   []byte       // becomes Update.Value
	Kind    Kind         // becomes Update.Kind
	Joined  bool         // groups the draft with the previous one; see Tx
	Context clock.Vector // becomes Update.Context
	Deps    []clock.Dot  // becomes Update.Deps
	// TTL is how long after its timestamp the update expires. If it is 0, Expires applies. Set it
	// only if the model is an [Expirer].
	TTL time.Duration
	// Expires is an absolute expiry time, used if TTL is 0. If both are 0, the update never
	// expires. Set it only if the model is an [Expirer].
	Expires clock.Timestamp
}

// Update returns the update that d becomes when it is issued with the given dot, timestamp, and
// space. The update has its own copies of the key and value. If it expires, it does so at least one
// millisecond after its timestamp.
func (d *Draft) Update(dot clock.Dot, at clock.Timestamp, space string) *Update {
	u := Update{
		Dot: dot, Time: at, Space: space, Key: d.Key, Value: d.Value,
		Kind: d.Kind, Context: d.Context, Deps: clock.NewDots(d.Deps),
	}
	switch {
	case d.TTL > 0:
		u.Expires = at.Add(d.TTL)
	case d.Expires > 0:
		u.Expires = max(d.Expires, at.Add(time.Millisecond)) // an update never expires before its timestamp
	}
	return u.Clone()
}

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

// isLive reports whether u is neither nil nor a tombstone.
func isLive(u *Update) bool { return u != nil && !u.IsTombstone() }

// keyOf returns u's key as a string without copying it. That is safe because updates are immutable.
// The string keeps u in memory.
func keyOf(u *Update) string { return unsafe.String(unsafe.SliceData(u.Key), len(u.Key)) }

// sameUpdate reports whether held, which may be nil, is u or a copy of u.
func sameUpdate(held, u *Update) bool {
	return held == u || held != nil && held.Dot == u.Dot && bytes.Equal(held.Key, u.Key) && bytes.Equal(held.Value, u.Value)
}

// compareUpdates orders updates by (timestamp, replica, version). The version matters only for
// joined updates, which share a timestamp.
func compareUpdates(a, b *Update) int {
	if c := cmp.Compare(a.Time, b.Time); c != 0 {
		return c
	}
	return a.Dot.Compare(b.Dot)
}

func sortByKey(us []*Update) {
	slices.SortFunc(us, func(a, b *Update) int { return bytes.Compare(a.Key, b.Key) })
}

package model

import "github.com/insecure-scuttlebutt/scuttlebutt/model/internal/packed"

// A loan says whether an update's memory will be reused.
type loan uint8

const (
	owned loan = iota
	onLoan
	onLoanAlone  // it comes from Packer.Lend, so the update that it supersedes may be lent for as long
	onLoanPacked // Key points into a packed copy of the update
)

// Lend marks an update whose memory its creator will reuse. It is for the engine. A custom model
// sees such an update only in Prepare, which must not retain it.
func (u *Update) Lend() { u.lent = onLoan }

// IsLent reports whether [Update.Lend] was called.
func (u *Update) IsLent() bool { return u.lent != owned }

// Keep returns u, or a copy if u is lent. It is for the engine.
func (u *Update) Keep() *Update {
	if u != nil && u.IsLent() {
		return u.Clone()
	}
	return u
}

// linkTo points the key of a lent update into s, its packed copy, so that keepStored can return s instead of a clone.
func (u *Update) linkTo(s *Stored) {
	if u.IsLent() && s.IsPacked() {
		u.Key = s.key()
		u.lent = onLoanPacked
	}
}

// keepStored is like Keep, but uses the packed copy if u is linked to one.
func (u *Update) keepStored() *Stored {
	if u != nil && u.lent == onLoanPacked {
		return (*Stored)(packed.FromKey(u.Key).Tag())
	}
	return u.Keep().Stored()
}

package model

import "github.com/insecure-scuttlebutt/scuttlebutt/model/internal/packed"

// A loan says whether an update's memory will be reused.
type loan uint8

const (
	owned loan = iota
	onLoan
	onLoanPacked // in addition, Key points into a packed copy of the update
)

// Lend marks an update whose memory its creator will reuse. It is for the engine, which passes
// no such update to a program or a custom model.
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

// linkTo lets keepStored find s, the copy of u that a map retains.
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

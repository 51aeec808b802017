package engineapi

import (
	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// An Expiry says which values of a space have expired on a node. Diagnostics must use it instead of
// a clock, so that they agree with the space's model.
type Expiry struct {
	Due    clock.Timestamp // the time by which the node currently expires values
	Hidden clock.Timestamp // the time up to which it hides them; later than Due after a fast clock
}

// Hides reports whether the node treats u as expired.
func (x Expiry) Hides(u *model.Update) bool { return u.Expires != 0 && u.Expires <= x.Hidden }

// HidesEarly reports whether the node treats u as expired, although the TTL has not ended.
func (x Expiry) HidesEarly(u *model.Update) bool {
	return x.Hides(u) && u.Expires > x.Due.Add(clock.Tolerance)
}

package engine

import (
	"bytes"
	"slices"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine/internal/state"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// RelyOn records the keys that a successful write to a space has passed to [model.Tx.RelyOn]. It
// sends nothing, and uses no version; see [Engine.CoverRelied].
func (e *Engine) RelyOn(space string, tx *model.Tx) {
	if len(tx.ReliedOn()) == 0 {
		return
	}
	s := e.state.LookupSpace(space)
	if !e.state.IsCovered(s) && e.mayRelyOnOthers(s, tx) {
		e.state.RelyOn(s)
	}
}

// mayRelyOnOthers reports whether an update of another node may be why tx has skipped a change.
func (e *Engine) mayRelyOnOthers(s *state.Space, tx *model.Tx) bool {
	mayBeForeign := func(u *model.Update) bool {
		if u == nil {
			return e.state.MayLackTombstones()
		}
		return u.Replica.Node != e.state.Self.Node
	}
	if reasons, ok := tx.Reasons(); ok {
		return slices.ContainsFunc(reasons, mayBeForeign)
	}

	switch keys := tx.ReliedOn(); {
	case s.Finder == nil:
		return true
	case writesInOrder(tx.Drafts(), keys):
		return false
	default:
		return slices.ContainsFunc(keys, func(key []byte) bool { return len(key) == 0 || mayBeForeign(s.Finder.Find(key)) })
	}
}

// writesInOrder reports whether drafts write all of the keys, in the same order. That is true of
// the usual edit, which reads each key and then sets it, and is faster to check than to look them
// up.
func writesInOrder(drafts []model.Draft, keys [][]byte) bool {
	for _, key := range keys {
		for len(drafts) > 0 && !bytes.Equal(drafts[0].Key, key) {
			drafts = drafts[1:]
		}
		if len(drafts) == 0 || len(key) == 0 { // an empty key stands for the whole space
			return false
		}
	}
	return true
}

// HasUncoveredReliance reports whether [Engine.CoverRelied] has work to do. It is safe for
// concurrent readers.
func (e *Engine) HasUncoveredReliance() bool { return e.state.NeedsPlaceholders() }

// CoverRelied makes [Engine.OwnVersions], and so ack requests, cover the updates of other nodes
// that local writes have relied on. To do so, it uses versions of this node that have no updates;
// see internal/state/reliance.go. It returns false if it cannot, because this node is departing.
func (e *Engine) CoverRelied(now time.Time) (out Output, ok bool) {
	if !e.state.NeedsPlaceholders() {
		return out, true
	}
	if e.IsDeparting() {
		return out, false
	}
	e.time.Read(now)
	e.issuePlaceholders(&out)
	e.announce(now)
	return out, true
}

// HasUnpublishedPlaceholder reports whether [Engine.CoverRelied] has used a version that no peer is
// known to have. That version has no data, but a token may name it.
func (e *Engine) HasUnpublishedPlaceholder() bool {
	return e.state.LatestPlaceholder() > e.incarnation.published
}

func (e *Engine) issuePlaceholders(out *Output) {
	self := e.state.Lookup(e.state.Self)
	e.broadcast.markFresh(self, out)
	e.state.IssuePlaceholders(self)
}

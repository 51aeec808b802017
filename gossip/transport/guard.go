package transport

import "errors"

// ErrUnrelated means that two nodes did not merge, because a [Guard] has found that their clusters
// have no common history.
var ErrUnrelated = errors.New("the data of unrelated clusters, which know no node name in common")

// MaxClaim is the maximum size of the result of [Guard.Claim], in bytes.
const MaxClaim = 1024

// A Guard keeps a node from merging with an unrelated cluster through a seed. The node implements
// it, and the transport carries its claims.
//
// A transport sends a claim when it contacts a seed, but not for [Transport.Join]. The seed checks
// the claim before it lists the sender or reveals any member. If it refuses, it answers only with
// its own claim, and both ends call Report. A request without a claim is never refused.
//
// The methods are safe for concurrent use. They may wait for the node's locks, so the transport
// must not hold its own locks while it calls them.
type Guard interface {
	// Claim returns an opaque description of this node's history. It is not empty.
	Claim() []byte
	// Refuses reports whether this node must not merge with the node that has made a claim.
	Refuses(claim []byte) bool
	// Report records a refusal, given the other node's address and claim. The dialed argument says
	// that this node has made the request.
	Report(addr string, claim []byte, dialed bool)
}

// Package flowcontrol decides how fast each node may write, so that a cluster does not accept more
// updates than gossip can carry. This package is an implementation detail: applications should not
// need it, and apart from what its examples show, its API is not stable.
//
// It implements section 4 of van Renesse, Dumitriu, Gough, and Thomas, "Efficient Reconciliation
// and Flow Control for Anti-Entropy Protocols" (LADIS 2008), called "the paper" here. The package
// only computes rates. Package gossip enforces them, so most applications just set its Config.Flow.
//
// Each node has a [Participant], which holds the rate at which the node wants to write and the
// rate at which it may. In every gossip exchange, the two nodes send each other these [Rates].
// Each then calls [Participant.Observe], which changes its maximum rate in two steps:
//
//   - [Share] moves unused rate to the node that needs it, without changing the sum.
//   - A [Controller] adapts the rate to the backlog that the exchange revealed.
//
// Controllers therefore decide how much the cluster writes in total, and sharing decides which
// nodes write it. [Quota] is the default controller, [AIMD] is the paper's, and [Fixed] is for
// measurements.
//
// One side of an exchange looks like this:
//
//	p := flowcontrol.NewParticipant(new(flowcontrol.Quota))
//	p.SetDesired(500) // updates per second
//
//	mine := p.Rates() // send these to the peer, and receive theirs
//	p.Observe(flowcontrol.Exchange{
//		Time: now, Nodes: 5, Pending: 20, Budget: 100, Mine: mine, Theirs: theirs,
//	})
//	limit := p.Rates().Maximum // updates per second
//
// See [Flow control] in the manual for the capacity limit and the design of the controllers.
//
// [Flow control]: https://github.com/insecure-scuttlebutt/scuttlebutt/blob/main/gossip/design/flow-control.md
package flowcontrol

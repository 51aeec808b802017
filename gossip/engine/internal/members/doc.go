// Package members tracks what the members of a cluster have reported, and computes the stable time
// up to which tombstones can be collected. See gossip/design/tombstone-gc.md.
//
// # Reports
//
// Members write reports while tombstones wait to be collected or incarnations wait to be pruned. A
// report gives the time up to which its author has every update, and a hash of its member list.
// [Reports] holds each member's newest one.
//
// # Views
//
// A [View] is a node's picture of the cluster at one moment ([Census.View]). [View.Stable] returns
// the time up to which every live member has every update. [Census.Obstacles] lists what holds that
// time back:
//
//   - A member has not reported, or has reported a different view.
//   - A node failed less than RemoveAfter ago. This holds back only tombstones younger than RemoveAfter.
//   - A voter is unreachable, and updates of former members are known to exist but have not arrived.
//   - The members are not a majority of the voters.
//
// A view consists of sums and minimums over all nodes. A [Census] keeps them in a tree and is told
// which nodes change, so a view's cost depends only on the changes. A member is steady once all the
// updates that it reported have arrived, and its further writes don't touch the tree.
//
// # Seats
//
// A [message.Seat] says whether a node is a voter, and [Seats] holds them all. A node without a
// seat is a voter. A seat cycles through voter, leaving, excluded, and returning. While any seat is
// leaving or returning, a majority is needed among both the old and the new voters, as in joint
// consensus.
//
// A majority starts a change when a voter fails or an excluded node returns
// ([View.BeginSeatChanges]). The change ends when a majority of both sets has reported the new
// seats ([View.EndSeatChanges]). A seat also records the epoch up to which a retirement without a
// majority has pinned incarnations.
//
// # Retirements
//
// Each start of a node creates a new incarnation. One [message.Retirement] per node name records
// the incarnations that have ended, and [Retirements] holds these records. [Merge] combines two of
// them, and is commutative and idempotent.
//
//   - An incarnation is retired (Gone, in the record) when its node has left or was declared lost. It
//     has a final version, which any node that holds later updates raises.
//   - An incarnation is pruned (Vanished, in the record) when none of its updates is retained and all
//     members know that. It is then left out of version vectors. A pinned incarnation is never pruned.
//   - A pruned incarnation is revived when a node holds later updates of it, or relays some. A
//     [message.Pruning] records the version at which it was pruned, and counts its prunings and revivals.
//
// Each retirement carries the hash of the view on which the members agreed, called its proof. A
// node remembers which views it agreed to, and when ([Retirements.Agree]).
//
// A retirement lists every pruned incarnation. Once it is long ([IsLong]), it is merged, sent, and
// stored in parts.
//
// # Invariants
//
// [Reports.Check] and [Retirements.Check] verify that entries are sorted by node name, and that the
// running hashes match them. Code outside this package cannot break either property.
package members

// Package members keeps what the members of a cluster have told about themselves, and finds out
// what all of them know. Only that may be collected.
//
// # Reports
//
// While deletes or former lives wait to be collected, members write reports: how far each knows
// what all others wrote, and whom it takes for the others. [Reports] has the newest of each.
//
// # Views
//
// A [View] is what a node takes for the cluster at one moment ([Census.Look]). [View.Stable] returns the
// time up to which every live member knows everything. [Census.Obstacles] says what holds it back:
//
//   - a member has not reported, or has reported another view than this node's;
//   - a node failed less than RemoveAfter ago, which holds back only what is younger than RemoveAfter;
//   - a voter is away, and updates of former members are known to exist but are not here;
//   - the members are not a majority of the voters.
//
// A view is made of sums, minima and the like over all nodes. A [Census] keeps them in a tree, and is told which
// nodes change. So a view costs as much as has changed, however large the cluster is. What a member
// writes changes nothing there, once all has arrived that it has reported: such a life is steady.
//
// # Seats
//
// A [message.Seat] says whether a node is a voter; a node without one is. [Seats] holds them. A seat goes
// through the cycle voter, leaving, excluded, returning. While any node is leaving or returning, a
// majority must be one of both the old and the new voters, as in joint consensus.
//
// A majority begins a change when a voter has failed or an excluded node has returned ([View.BeginMoves]).
// The change ends when a majority of both sets has reported the new seats ([View.EndMoves]). A seat also
// records up to which epoch a retirement without a majority has pinned incarnations.
//
// # Retirements
//
// A node starts again and again, and each time it is a new replica. What is over of it is a
// [message.Retirement]: one for each node name. [Retired] has them, and merges what two nodes know
// as sets are merged: in any order and however often ([Merge]).
//
//   - A life is gone when the node has left, or was declared lost. It ends with a final version, which a
//     node raises if it holds later updates.
//   - A life has vanished when nothing of it is retained and all members know that. Nobody needs to
//     name it again. A pinned one never vanishes.
//
// Each retirement has a proof, the hash of the view on which members had agreed. A node remembers
// to what it has agreed itself ([Retired.Agree]), and when.
//
// These hold: slots ascend by node, and the sums are those of what the slots have. Nothing outside
// of this package can break them; the Check methods of Reports and Retired verify them.
package members

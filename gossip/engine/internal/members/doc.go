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
// time up to which every member knows everything. [Census.Obstacles] says what stands against it:
//
//   - a member has not reported, or with another view than this node's;
//   - updates of former members exist somewhere, and are not here;
//   - the members are no majority of the nodes that are known.
//
// A view is made of sums, minima and the like over all nodes. A [Census] keeps them in a tree, and is told which
// nodes change. So a view costs as much as has changed, however large the cluster is. What a member
// writes changes nothing there, once all has arrived that it has reported: such a life is steady.
//
// # Retirements
//
// A node starts again and again, and each time it is a new replica. What is over of it is a
// [message.Retirement]: one for each node name. [Retired] has them, and merges what two nodes know
// as sets are merged: in any order and however often ([Merge]).
//
//   - A life is gone when the node has left, or was declared lost. It ends with a final version.
//   - A life has vanished when nothing of it is retained and all members know that. Nobody needs to
//     name it again.
//
// Each retirement has a proof, the hash of the view on which members had agreed. A node remembers
// to what it has agreed itself ([Retired.Agree]), and when.
//
// These hold: slots ascend by node, and the sums are those of what the slots have. Nothing outside
// of this package can break them; Check of both types looks whether they do.
package members

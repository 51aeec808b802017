// Package schedule decides when a node starts a round, with which partner, and to which neighbors it
// keeps links. The last two choices depend only on names and clocks, so nodes agree without exchanging messages.
//
// # Partners
//
// In each round, a node starts an exchange with one partner. All nodes sit on a ring that is
// reshuffled for every cycle of rounds. Within a cycle, the distance to the partner falls by powers
// of three, ending with 9, 3, and 1 places ahead. Each node is also contacted from as far behind.
//
// Each round therefore triples the number of nodes that have an update, and all have it after about
// log3 N rounds. Compared with random partners, few updates arrive twice, and no node is skipped for
// long.
//
// Nodes compute different rings if their member lists differ, or if their clocks differ by more than
// a cycle. The partners are then effectively random.
//
// # Neighbors
//
// In a large cluster, a node has links to only a few others. One goes to its successor on a second
// ring, which keeps the cluster connected. About (log2 N)/2 + 1 more go to nodes chosen by hashing
// names, and about as many nodes choose it. Few links change when a node joins or leaves.
package schedule

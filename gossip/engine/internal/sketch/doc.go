// Package sketch finds the differences between two version vectors without sending either in full.
// It uses a rateless invertible Bloom lookup table (IBLT), from Yang, Gilad, and Alizadeh, "Practical
// Rateless Set Reconciliation" (SIGCOMM 2024).
//
// One node sends a sketch of its vector, which is a short sequence of cells. The other subtracts its
// own sketch. Equal entries cancel out, and the remainder shows which replicas differ, and by how many
// versions. The length needed depends on the number of differences, not the number of replicas:
//
//	theirs      a:5 b:7 c:2 … z:9
//	own         a:5 b:4 c:2 … z:9
//	difference      b:+3
//
// # Cells
//
// Each replica has an ID, which is a hash of its name. A cell holds three sums over the replicas that
// map to it: version, version times ID, and version times a hash of the ID. If only one replica
// remains in a cell after subtraction, the second sum divided by the first is its ID. The third sum
// confirms that. The decoder removes this replica from all its cells, which isolates further ones.
//
// The ID also determines a replica's cells: always the first one, and later ones with decreasing
// probability. So every prefix of a sketch is a sketch too, and the sender chooses the length. About
// 1.5 cells per difference are enough.
//
// # Verification
//
// A sketch that is too short fails to decode or, very rarely, decodes incorrectly. So it is sent with
// a hash of the whole vector ([Vector.Sum]), which is the sum of the hashes of its entries. A decoded
// result is accepted only if it accounts for the difference between the two hashes.
//
// IDs have 61 bits, so collisions are very rare. A node that knows both colliding replicas neither
// sends nor decodes sketches. A node that knows only one finds that the vector's hash does not match.
//
// A [Vector] maintains the sums incrementally. The cost of a change does not depend on the number of
// replicas.
package sketch

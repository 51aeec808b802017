// # Sketches: digests of large clusters
//
// In a large cluster a vector is long, and two nodes mostly know nearly the same. So a SYN has a sketch of
// the vector instead, from which the receiver works out where the two vectors differ (package sketch).
// Its length follows the number of differences, not the number of nodes:
//
//	SYN  a sketch of my vector, and what I want nothing of
//	ACK  where mine differs from that, and which of your replicas I cannot name
//	FIN  their names, and what has changed since
//
// From then on both know the other one's whole vector, as if it had been sent. A hash of it proves that
// they have read it rightly.
//
// A node cannot say in advance how much differs. It goes by the exchanges of late, and by what it has
// heard since, if links do not bring that to others (TestSketchOfNews). If the sketch turns out
// too short, the ACK says only that, and a longer one follows. Often none is needed: a node that has heard of
// nothing for a while has a vector that the other one had, too, and knows again (TestSketchOfFormerVector).
//
// [Sketches] says when a node makes any. The whole vector goes instead
//
//   - when it is shorter, or has to go in parts;
//   - when the node is dirty and asks to be cleaned;
//   - in the answer to an earlier life of a peer;
//   - to a guest that has just come, and to peers that have not shown to read sketches.
package engine

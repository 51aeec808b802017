// Package proof signs and verifies updates in batches, so that a node can check who wrote an update
// even if another node relayed it. Applications set gossip.Config.Sign and Verify, usually with
// package signing.
//
// Signing takes much longer than a write. An [Author] therefore builds a Merkle tree of up to 1,024
// updates that leave in one message, and signs only its root. A receiver that has the whole batch
// rebuilds the tree and needs nothing but the signature.
//
// An update can also be relayed alone, after the rest of its batch has been overwritten. Its proof
// then consists of the signature and the hashes on its path to the root. A [Reader] recomputes the
// root from the proof, and caches the signatures that it has verified.
//
//	author.ProveEach(updates) // on the node that wrote them
//
//	reader := proof.NewReader(cluster, verify) // on any other node
//	if err := reader.Check(updates[0]); err != nil {
//		return err
//	}
//
// [Signing] specifies the format of a proof.
//
// [Signing]: https://github.com/insecure-scuttlebutt/scuttlebutt/blob/main/gossip/design/security.md#proof-format
package proof

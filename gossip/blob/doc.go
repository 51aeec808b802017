// Package blob stores large content, such as a model or a firmware image, on some members of a cluster.
// Any member can fetch it on demand.
//
// Open a [Store] on each node that stores or reads blobs. [Store.Put] returns a [Ref], which is small enough
// for any replicated value. [Store.Get] turns it back into the content:
//
//	store, err := blob.Open(ctx, node, blob.Config{Dir: "/var/lib/app/blobs"})
//	ref, err := store.Put(ctx, "model", file, 3) // returns once three nodes have it on disk
//	r, err := store.Get(ctx, ref)                // on any node
//
// The content is not replicated by gossip. It moves over calls, in chunks of 1 MiB that are each checked
// against a SHA-256 hash.
//
// A name pins a blob. The stores maintain the requested number of copies of a pinned blob, and eventually
// delete a blob that has no pin. To remove a node permanently, call [Store.Leave] before the node's Leave.
//
// See gossip/docs/blobs.md.
package blob

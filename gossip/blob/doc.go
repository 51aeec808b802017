// Package blob stores large content, such as a model or a firmware image, on some members of a
// cluster. Any member can fetch it on demand. This package is for applications.
//
// Open a [Store] on each node that stores or reads blobs. [Store.Put] returns a [Ref], which is small enough
// for any replicated value. [Store.Get] opens the content that a Ref identifies:
//
//	store, err := blob.Open(ctx, node, blob.Config{Dir: "/var/lib/app/blobs"})
//	ref, err := store.Put(ctx, "model", file, 3) // returns once three nodes have it on disk
//	r, err := store.Get(ctx, ref)                // on any node
//
// The content is not replicated by gossip. Nodes fetch it directly from each other in chunks of 1 MiB,
// and verify each chunk against a SHA-256 hash.
//
// The name passed to Put pins the blob. The stores maintain the requested number of copies of a pinned blob,
// and eventually delete a blob that has no pin. A store stops with its node. To remove a node
// permanently, call [gossip.Node.Decommission].
//
// See [Blobs].
//
// [Blobs]: https://github.com/insecure-scuttlebutt/scuttlebutt/blob/main/gossip/docs/blobs.md
package blob

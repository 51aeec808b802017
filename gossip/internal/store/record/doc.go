// Package record defines the records in which a node's state is stored, and encodes and decodes them.
//
// A [Changes] value holds the changes made by one call into the engine, or one part of a snapshot.
// To rebuild the state, apply a snapshot and then all changes since it started, in order. For each
// update, replica, node, and space, the last entry wins.
//
//	var enc record.Encoder
//	b := enc.Append(nil, &changes) // pass b to Store.Commit or Snapshot.Add
//	err := record.Decode(b, func(c *record.Changes) error {
//		fmt.Println(len(c.Came), "updates added")
//		return nil
//	})
//
// [Storage format] specifies the encoding.
//
// [Storage format]: https://github.com/insecure-scuttlebutt/scuttlebutt/blob/main/gossip/design/storage-format.md
package record

// Package store implements crash-safe storage for a node's state: a snapshot, and a log of the changes
// since then. Applications set gossip.Config.Dir (see [Persistence]).
//
// The package starts no goroutines, reads no clock, and accesses its directory through the [Files]
// interface. Package disk runs a store on a real file system, package storetest simulates a faulty
// disk, and package record defines the records that a node stores.
//
//	s, err := store.Open(files, cfg, load) // calls load with everything stored, in order
//	if err != nil {
//		return err
//	}
//	defer s.Close()
//	return s.Commit(store.AppendRecord(nil, 2, data), true) // durable if it returns nil
//
// Commits are atomic and ordered. After a crash, the store contains everything up to the last
// successful synced commit, and possibly some of the commits that followed it.
//
// # Snapshots
//
// When [Store.Due] reports true, the caller should write a snapshot: call [Store.Snapshot], pass
// the state to [Snapshot.Add] in parts, and then call [Store.Publish] and [Snapshot.Clean]. Commits
// can continue in the meantime, so a change may be in both the snapshot and the log. Records must
// therefore be idempotent: store the new value, not the difference from the old one.
// [Store.Oversized] and [Store.Shrunk] report whether an earlier snapshot would save space.
//
// [Storage format] describes the files, crash recovery, and the handling of disk errors.
//
// [Persistence]: https://github.com/insecure-scuttlebutt/scuttlebutt/blob/main/gossip/docs/persistence.md
// [Storage format]: https://github.com/insecure-scuttlebutt/scuttlebutt/blob/main/gossip/design/storage-format.md
package store

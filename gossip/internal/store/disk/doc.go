// Package disk runs a [store.Store] in a directory of the file system. It adds group commit,
// background snapshots, retries after disk errors, and a lock that keeps other processes out.
// Applications set gossip.Config.Dir (see [Persistence]).
//
//	s, err := disk.Open(dir, disk.Config{State: state}, load)
//	if err != nil {
//		return err
//	}
//	defer s.Close()
//	p := s.Append(records) // never waits for the disk
//	return s.Wait(ctx, p)  // durable if it returns nil
//
// Any number of goroutines may append and wait at the same time, and they share one sync. [Sync]
// selects whether [Store.Wait] waits for the disk.
//
// While the disk is failing, [Store.Append] still accepts records, and Wait and [Store.Err] return
// the cause. The store retries every second. If it can no longer trust its files, it rewrites them
// from Config.State. It does the same if one of its files is removed. A directory that is removed
// or replaced counts as a failure, too. The store recovers once the directory exists again and
// contains no other store.
//
// An idle store is cheap. It holds three file descriptors and no buffers, and checks its files only
// every 30 seconds. All stores of a process share one reserve of descriptors.
//
// Package store states the requirements for records. [Storage format] describes the files.
//
// [Persistence]: https://github.com/insecure-scuttlebutt/scuttlebutt/blob/main/gossip/docs/persistence.md
// [Storage format]: https://github.com/insecure-scuttlebutt/scuttlebutt/blob/main/gossip/design/storage-format.md
package disk

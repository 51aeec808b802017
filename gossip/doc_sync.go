// # Streams
//
// [Node.Sync] replicates with one other node over any io.ReadWriter: a pipe, SSH, a WebSocket, a serial
// line. The two need no common network, and do not become members of one cluster.
//
//	err := node.Sync(ctx, conn, gossip.SyncConfig{})                // exchanges what both have, and returns
//	err := node.Sync(ctx, conn, gossip.SyncConfig{Live: true})      // then also sends each new write at once
//	err := node.Sync(ctx, file, gossip.SyncConfig{WriteOnly: true}) // writes the state to a file
//	err := node.Sync(ctx, file, gossip.SyncConfig{ReadOnly: true})  // reads such a file
//
// Each node passes on to its own cluster what it receives. So streams can connect any number of
// clusters, in a chain or in a ring.
//
// An update keeps its writer, sequence number and timestamp wherever it goes. So it counts only once,
// even if it arrives on several paths, and every model works over streams. This has three conditions:
//
//   - Config.Cluster is the same at both ends: it identifies the data.
//   - Node names are unique across all connected clusters. Sync returns ErrNameTaken if it notices a
//     duplicate.
//   - All spaces are replicated. The updates of a node are numbered across its spaces, so the other
//     nodes would take a missing space for a deleted one.
//
// To share only some spaces, put them on a separate node in the same process, one node for each group
// of spaces. A node that receives a space without having attached it stores the updates and passes them
// on.
//
// Sync does not encrypt, and trusts the other end. Use a stream that is encrypted and authenticated, or
// check who is there in SyncConfig.Header.
//
// # One-way streams
//
// With ReadOnly a node only receives, and with WriteOnly it only sends. Add Live to keep following:
//
//	err := node.Sync(ctx, conn, gossip.SyncConfig{WriteOnly: true, Live: true}) // lets the other end follow
//	err := node.Sync(ctx, conn, gossip.SyncConfig{ReadOnly: true, Live: true})  // follows the other end
//
// It is enough if one end asks for one way. The options of both decide who receives updates:
//
//	this end         other end: neither  ReadOnly       WriteOnly, Live  WriteOnly
//	neither          both                the other end  this end         an error
//	ReadOnly         this end            an error       this end         this end; with Live an error
//	WriteOnly, Live  the other end       the other end  an error         an error
//
// Where the table does not name Live, it makes no difference to the direction. If only one end has
// Live, the stream ends when the other end is done.
//
// Two combinations give no clear error. With WriteOnly alone a node writes a dump and reads nothing: if
// the other end refuses that, the node sees only a closed stream. Two ends with ReadOnly alone wait for
// each other until ctx is done.
//
// A follower may write, too. Its writes and deletes stay in its own cluster, and count there as usual:
// the later write wins. A node that has just started first gets the state of its own cluster, for a minute at
// most. Only then does it follow another node, or read a dump.
//
// The followed node's cluster does not count followers as members, and never waits for them. So there
// may be any number, for any length of time. A follower that was away for long drops what was deleted
// meanwhile.
//
// A follower drops tombstones once the followed node has dropped them. Those of its own deletes it
// keeps, unless its cluster is a majority of the voters (see Deleting).
//
// Members of one cluster share everything, so a one-way stream between them is an error.
//
// # Deleting over streams
//
// Deleted keys stay deleted however long two nodes were apart, within the limits listed under Deleting.
// While a stream is open, the clusters at its ends collect tombstones as if they were one.
//
// After a stream ends, the nodes at its other end hold back tombstones until Config.RemoveAfter has passed
// since their last report. Then the others collect without them, if they are a majority of the voters.
// When such a node comes back, it drops what was deleted meanwhile, and keeps the writes that only it has.
//
// If each end has collected deletes that the other one does not know of, the two compare their states.
// Each drops the values that the other has deleted. Until then, a node may show such a value even though
// it is clean.
//
// Two nodes, or two clusters of equal size, have no majority while they are apart. They keep their
// tombstones until a stream has been open for about three times Config.ReportInterval.
//
// A node that visits over a stream becomes a voter, and a majority excludes it after it has gone. A small
// cluster loses its majority if half of the voters are visitors that go at the same time. Call
// [Node.Retire] for them then. A retired visitor may still come back, as a new replica with everything
// that it wrote.
//
// Membership is not replicated over streams: [Node.Members], presence and metadata cover a node's own
// cluster. Another cluster may delete a node's presence or metadata, as if it were gone. The node then
// sets them again.
package gossip

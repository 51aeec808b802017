// Package original replicates documents between a cluster and JavaScript programs. It speaks the
// protocol of the npm module scuttlebutt, from which this library descends, over any byte stream. This
// package is for applications.
//
// A document is a space in a cluster. Every node that attaches it can read it, write it, and serve
// any number of JavaScript peers. Peers can write while disconnected, and can reconnect to any node.
//
//	JavaScript                      Go        Concurrent writes
//	require('scuttlebutt/model')    Map       the later write to a key wins
//	require('scuttlebutt/events')   Events    both events are kept
//	require('crdt').Doc             Doc       the later write to a column of a row wins
//
// A node serves a [Map] over TCP like this:
//
//	var board original.Map[string]
//	if err := node.Attach("board", &board); err != nil {
//		return err
//	}
//	for {
//		conn, err := listener.Accept()
//		if err != nil {
//			return err
//		}
//		go func() {
//			defer conn.Close()
//			if err := board.Sync(ctx, conn, original.SyncConfig{Live: true}); err != nil {
//				log.Print(err)
//			}
//		}()
//	}
//
// A JavaScript peer connects to it:
//
//	const board = new (require('scuttlebutt/model'))()
//	const stream = board.createStream()
//	stream.pipe(net.connect(port).setEncoding('utf8')).pipe(stream)
//	board.set('greeting', 'hello')
//
// This package does not encrypt or authenticate the stream, so any peer that connects can read and
// write the document, unless [SyncConfig.Header] rejects it. Documents are never garbage collected:
// every deleted key or row leaves a tombstone, and all events are kept.
//
// See [JavaScript] in the manual for the protocol, the limits, and the differences from the npm
// modules.
//
// [JavaScript]: https://github.com/insecure-scuttlebutt/scuttlebutt/blob/main/gossip/docs/javascript.md
package original

// Package swim is the default transport, for real networks. It uses hashicorp/memberlist for
// membership and failure detection, UDP for datagrams, and persistent TCP connections for stream
// messages. All three share one port number. This package is for extensions, such as a transport
// that wraps or tunes the default one.
//
// gossip.Start creates this transport automatically. Call [Start] yourself to change settings that
// gossip.Config does not expose, such as the sizes of its queues:
//
//	tr, err := swim.Start(ctx, swim.Config{
//		Name:         "a",
//		Bind:         "10.0.0.1:7946",
//		Join:         []string{"seeds.example.com:7946"},
//		Key:          key,
//		ReceiveQueue: 4096,
//	})
//	if err != nil {
//		return err
//	}
//	node, err := gossip.Start(ctx, gossip.Config{Name: "a", Transport: tr})
//	if err != nil {
//		return errors.Join(err, tr.Close(ctx))
//	}
//	defer node.Close() // also closes tr
//
// A message arrives intact or not at all. Datagrams may be reordered or duplicated, and stream
// messages stay in order only within one connection. Send never blocks, and every queue is bounded.
//
// A node keeps retrying its seeds and its failed members, so a cluster heals after a partition. If
// two live processes use the same name, one of them stops with [ErrNameTaken].
//
// Config.Key or Config.TLS authenticates members and encrypts traffic. A node that other machines
// can reach does not start without one of them, unless Config.Keys lists the empty key.
//
// The manual has more:
//
//   - [Networking] covers addresses, joining, failure detection, limits, and counters.
//   - [Security] covers keys and certificates.
//   - [Transports] covers the implementation and its wire formats.
//
// [Networking]: https://github.com/insecure-scuttlebutt/scuttlebutt/blob/main/gossip/docs/networking.md
// [Security]: https://github.com/insecure-scuttlebutt/scuttlebutt/blob/main/gossip/docs/security.md
// [Transports]: https://github.com/insecure-scuttlebutt/scuttlebutt/blob/main/gossip/design/transports.md
package swim

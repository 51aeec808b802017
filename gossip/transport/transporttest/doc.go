// Package transporttest is a conformance suite for implementations of [transport.Transport]. This
// package is for extensions.
//
// Implement [Cluster] for your transport, and call [Run] from a test:
//
//	func TestConformance(t *testing.T) {
//		transporttest.Run(t, func(t *testing.T) transporttest.Cluster { return newCluster(t) })
//	}
//
// The suite checks the behavior that a node relies on:
//
//   - A message arrives intact, on the channel on which it was sent, or not at all.
//   - Stream messages arrive as long as both nodes are running and their queues have room.
//   - Send never blocks, even if the receiver does not read.
//   - A member that leaves becomes Left, and one that crashes becomes Failed. Each change is
//     signaled, and the name can rejoin in either case.
//   - If the transport has links, messages on a link arrive in order, and the link is
//     reopened after the peer restarts. Order is not checked otherwise.
//   - If the transport has calls, a call carries bytes intact in both directions, and
//     supports deadlines and CloseWrite. It ends when either node stops. The bytes of a closed call can
//     be read even after their writer has left.
//
// The suite waits on channels with a timeout. It resends datagrams, because they may be lost.
// Package transport defines the contract, and [Transports] in the manual summarizes it.
//
// [Transports]: https://github.com/insecure-scuttlebutt/scuttlebutt/blob/main/gossip/design/transports.md
package transporttest

// Package memnet is an in-memory network with reproducible faults. This package is for extensions,
// such as a test harness that needs more control than package gossiptest gives.
//
// Use it to run many nodes in one process. Each [Endpoint] is a transport for gossip.Config.Transport.
//
//	net := memnet.New(memnet.Config{Seed: 1})
//	a, err := net.Join("a")
//	if err != nil {
//		return err
//	}
//	node, err := gossip.Start(ctx, gossip.Config{Name: "a", Transport: a})
//	if err != nil {
//		return err
//	}
//	defer node.Close()
//	net.SetFaults(memnet.Faults{MaxDelay: 20 * time.Millisecond, Loss: 0.1})
//	net.Partition([]string{"a"}, []string{"b", "c"})
//	net.Heal()
//
// # Delivery
//
// The receiver gets its own copy of each message. Without faults, a message is in the receiver's
// queue when Send returns. If that queue is full, the message is dropped; see [Endpoint.Dropped].
//
// A delayed message goes to whichever endpoint has the name when it arrives. A restarted node can
// therefore receive messages sent to its predecessor, as on a real network. Stream messages on a
// link (see [Endpoint.Link]) are the exception: they stay in order, are never duplicated, and are
// discarded if the link breaks.
//
// # Faults
//
// [Faults] delay, drop, and duplicate messages, and random delays reorder them. Delays and
// partitions affect both channels. Loss and duplication affect only datagrams, unless
// Faults.Streams is set.
//
// Each combination of sender, receiver, and channel has its own random generator, derived from
// Config.Seed. Every message draws the same number of values from it. The same seed and the same
// sequence of sends therefore give the same faults, regardless of other traffic or of when the
// faults were enabled.
//
// [Network.SetBandwidth] puts a node behind a slow line, and [Network.SetSharedBandwidth] puts
// several nodes behind the same one. [Network.SetBandwidthBetween] gives two sites a line of
// their own.
//
// [Network.Tap] observes every message, and [Network.Inject] delivers a forged or replayed one.
//
// # Calls
//
// An endpoint has calls, so gossip.Node.Dial and gossip.Node.Listen work. A call is a
// buffered in-memory connection. Delays and bandwidth limits apply to calls only if Faults.Calls is set.
// Loss and duplication never do, and neither [Network.Tap] nor [Network.Counters] sees calls.
//
// Partitions and crashes always apply. They break the open calls that they affect immediately, like a TCP
// reset, and discard the unread bytes. New calls fail without waiting. If one end has closed the call or
// left the network, the other end still reads all of its bytes, followed by io.EOF.
//
// # Membership
//
// The failure detector is simulated, and loss and delay do not affect it. A reachable node is Alive
// immediately. A crashed or partitioned node becomes Suspect after half of Config.DetectAfter, and
// Failed after all of it. It is forgotten Config.RemoveAfter later. A node that leaves is Left
// immediately on its side of a partition, and becomes Failed on the other sides.
// [Network.DetectFailures] skips the wait for Failed.
//
// # Time
//
// The package uses only [time.AfterFunc] to wait, so it works inside testing/synctest. No timers
// or goroutines remain after the last endpoint is closed.
//
// See [Testing] in the manual for how to test an application.
//
// [Testing]: https://github.com/insecure-scuttlebutt/scuttlebutt/blob/main/gossip/docs/testing.md
package memnet
